package store

// SortedPage selects a page of a list that is ordered by a rank and then by name. Rank and After
// are the two parts of the previous page's token, "rank.name". An empty After selects the first page.
type SortedPage struct {
	Sort  string
	Rank  int64
	After string
	Limit int
}
