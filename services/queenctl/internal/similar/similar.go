// Package similar finds the name that a misspelt word was probably meant to be.
package similar

import "strings"

var separators = strings.NewReplacer("_", "", "-", "")

// Fold makes the spellings of a name equal that differ only in letter case, dashes and underscores.
func Fold(name string) string { return strings.ToLower(separators.Replace(name)) }

// Name returns the name that is most like word, or "" if none is close.
func Name(word string, names []string) string {
	const minPrefix = 3
	word = Fold(word)
	maxEdits := min(2, len(word)/2)
	best, fewest := "", maxEdits+1
	for _, name := range names {
		folded := Fold(name)
		edits := distance(word, folded)
		if min(len(word), len(folded)) >= minPrefix && (strings.HasPrefix(folded, word) || strings.HasPrefix(word, folded)) {
			edits = min(edits, maxEdits)
		}
		if edits < fewest {
			best, fewest = name, edits
		}
	}
	return best
}

// distance returns the Levenshtein distance.
func distance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0]++
		for j := range len(b) {
			if a[i] != b[j] {
				diagonal++
			}
			diagonal, row[j+1] = row[j+1], min(diagonal, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}
