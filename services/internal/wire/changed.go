package wire

import "time"

// Bounds of the entries of POST /api/v1/partitions/changed.
const (
	ChangedEntriesMax   = 64
	ChangedLimitDefault = 1000 // also the maximum
)

// ChangedEntry requests one page of the partitions of a queue.
type ChangedEntry struct {
	Queue string
	Since *time.Time // nil selects all partitions
	After *string    // nil selects the first page
	Limit int        // from 1 to ChangedLimitDefault
}

var (
	changedNames      = NewNames("entries")
	changedEntryNames = NewNames(KindQueue, "since", "after", "limit")
)

// ReadChanged reads the body of POST /api/v1/partitions/changed. It clamps each limit to its range.
func ReadChanged(body []byte) ([]ChangedEntry, Warnings, error) {
	entries := []ChangedEntry{}
	top := readObject(body, changedNames, func(p *parser, _ string) (bool, error) {
		if p.dec.PeekKind() == 'n' {
			return false, nil
		}
		var f Fields
		return true, p.objects(changedEntryNames, &f, func() error {
			if len(entries) == ChangedEntriesMax {
				return badRequest("entries: at most %d are allowed", ChangedEntriesMax)
			}
			entries = append(entries, changedEntry(&f))
			return f.err
		})
	})
	return entries, top.Warnings(), top.err
}

func changedEntry(f *Fields) ChangedEntry {
	e := ChangedEntry{Queue: f.Name(KindQueue, KindQueue), Limit: f.Clamped("limit", ChangedLimitDefault, 1, ChangedLimitDefault)}
	if since := f.Time("since"); !since.IsZero() {
		e.Since = &since
	}
	if f.Given("after") {
		after := f.Text("after")
		e.After = &after
	}
	if e.Queue == "" {
		f.Reject(KindQueue, "a name is needed")
	}
	return e
}
