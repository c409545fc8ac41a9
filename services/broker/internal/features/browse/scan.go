package browse

import (
	"context"
	"errors"
	"time"

	"github.com/queenmq/queen/services/internal/listing"
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/store"
)

// searchRows is how many messages a search lists at once.
const searchRows = 1000

// lister lists up to limit messages without contents, behind a message or, if that is nil, from the
// start. It reports whether more follow.
type lister func(ctx context.Context, behind *message, limit int) (rows []message, more bool, err error)

// searchReport tells the client how much one call has searched.
type searchReport struct {
	Searched   int     `json:"searched"`
	Unreadable int     `json:"unreadable"`
	Oldest     *string `json:"oldest"`
	Complete   bool    `json:"complete"`
	Unlisted   bool    `json:"unlisted"`
}

// scan reads listed messages in order until it has a page or reaches a limit of the Config. It always
// passes at least one message, so that a client which continues makes progress.
type scan struct {
	*Service
	filter   *filter // nil keeps every message
	limit    int
	deadline time.Time
	bytes    int64

	kept   []message
	last   *message // the last message that was passed
	report searchReport
}

// scan returns a finished scan. Empty criteria keep every message.
func (s *Service) scan(ctx context.Context, list lister, c Criteria, limit int) (*scan, error) {
	sc := &scan{Service: s, limit: limit, deadline: time.Now().Add(s.cfg.SearchTime), kept: []message{}}
	left := limit
	if !c.Empty() {
		sc.filter, left = newFilter(c), s.cfg.SearchMessages
	}
	for left > 0 && len(sc.kept) < limit && !sc.exhausted() {
		rows, more, err := list(ctx, sc.last, min(left, searchRows))
		if refused := new(listing.FilterError); sc.last != nil && errors.As(err, &refused) {
			break // the client gets the matches so far, and the error when it continues
		}
		if err != nil {
			return nil, err
		}
		all, err := sc.pass(ctx, rows)
		if err != nil {
			return nil, err
		}
		if !all || !more {
			sc.report.Complete = all
			break
		}
		left -= len(rows)
	}
	return sc, nil
}

func (sc *scan) exhausted() bool {
	return sc.last != nil && (sc.bytes >= sc.cfg.SearchBytes || time.Now().After(sc.deadline))
}

// pass goes through rows, and reports whether it reached their end. It decodes a segment at the first
// of its messages, because the messages of segments with the same timestamp alternate.
func (sc *scan) pass(ctx context.Context, rows []message) (all bool, err error) {
	keys, members := bySegment(rows)
	var segments map[store.SegmentKey]store.Segment
	for i := range rows {
		m := &rows[i]
		if len(sc.kept) == sc.limit {
			return false, nil
		}
		if key := (store.SegmentKey{PartitionID: m.PartitionID, Base: m.Segment.Seq}); len(keys) > 0 && key == keys[0] {
			if sc.exhausted() {
				return false, nil
			}
			// A read returns segments in the order of keys. So one that is missing before the
			// last of them has been deleted, and so have all if none is returned.
			if len(segments) == 0 {
				if segments, err = sc.Store.SegmentsAt(ctx, keys, scanBytes); err != nil {
					return false, err
				}
			}
			keys = keys[1:]
			if len(segments) == 0 {
				keys = nil
			} else if seg, found := segments[key]; found {
				delete(segments, key)
				sc.bytes += decodedSize(seg.Blob)
				sc.fill(ctx, key, seg.Blob, members[key], sc.filter)
			}
		}
		sc.take(m)
	}
	return true, nil
}

func decodedSize(blob []byte) int64 {
	size, _, _ := segment.DecodedSize(blob)               // decoding reports a damaged segment
	return max(int64(len(blob)), int64(min(size, 1<<40))) //nolint:gosec // min keeps it in range
}

// take counts a message and keeps it if it belongs on the page. One that was neither read nor
// unreadable has been deleted.
func (sc *scan) take(m *message) {
	sc.last, sc.report.Oldest = m, &m.CreatedAt
	switch {
	case m.read:
		sc.report.Searched++
	case m.Error != "":
		sc.report.Unreadable++
	}
	if m.PayloadAvailable || m.Error != "" && sc.filter == nil {
		sc.kept = append(sc.kept, *m)
	}
}
