package reports

import (
	"time"

	"github.com/queenmq/queen/services/internal/wire"
)

// Bounds of the entries of POST /api/v1/partitions/changed.
const (
	ChangedEntriesMax   = 64
	ChangedLimitDefault = 1000 // also the maximum
)

// ChangedEntry requests one page of the partitions of a queue.
type ChangedEntry struct {
	Queue string     `json:"queue"`
	Since *time.Time `json:"since,omitempty"` // nil selects all partitions
	After *string    `json:"after,omitempty"` // nil selects the first page
	Limit int        `json:"limit"`           // from 1 to ChangedLimitDefault
}

var (
	changedNames      = wire.NewNames("entries")
	changedEntryNames = wire.NewNames(wire.KindQueue, "since", "after", "limit")
)

// ReadChanged reads the body of POST /api/v1/partitions/changed. It clamps each limit to its range.
func ReadChanged(body []byte) ([]ChangedEntry, wire.Warnings, error) {
	entries := []ChangedEntry{}
	top := wire.ReadNested(body, changedNames, func(p *wire.Parser, _ string) (bool, error) {
		if p.Next() == 'n' {
			return false, nil
		}
		var f wire.Fields
		return true, p.Objects(changedEntryNames, &f, func() error {
			if len(entries) == ChangedEntriesMax {
				return wire.Invalid("entries: at most %d are allowed", ChangedEntriesMax)
			}
			entries = append(entries, changedEntry(&f))
			return f.Err()
		})
	})
	return entries, top.Warnings(), top.Err()
}

func changedEntry(f *wire.Fields) ChangedEntry {
	e := ChangedEntry{Queue: f.Name(wire.KindQueue, wire.KindQueue), Limit: f.Clamped("limit", ChangedLimitDefault, 1, ChangedLimitDefault)}
	if since := f.Time("since"); !since.IsZero() {
		e.Since = &since
	}
	if f.Given("after") {
		after := f.Text("after")
		e.After = &after
	}
	if e.Queue == "" {
		f.Reject(wire.KindQueue, "a name is needed")
	}
	return e
}
