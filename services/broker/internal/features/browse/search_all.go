package browse

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/queenmq/queen/pkg/segment"
	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/entry"
)

const (
	// segmentsPerRead is how many partitions and segments one statement examines.
	segmentsPerRead = 2000
	// searchDeadLetters is how many dead letters a search by transaction id lists.
	searchDeadLetters = 100
)

// fullSearch is one call of SearchAll.
type fullSearch struct {
	*Service
	scope    store.MessageFilter
	filter   *filter
	deadline time.Time
	bytes    int64
	from, at Position // at has no queue once nothing is left

	page struct {
		Messages    []message     `json:"messages"`
		DeadLetters store.RawJSON `json:"deadLetters"`
		progress
	}
}

// SearchAll lists up to f.Limit matching messages. It goes through the segments of one partition after another,
// so unlike Search it reaches every stored message, but not in the order of time. It searches a limited amount,
// so a page can be empty and still have a next one.
func (s *Service) SearchAll(ctx context.Context, f store.MessageFilter, c Criteria, from Position) (_ []byte, err error) {
	if f.Status == "failed" {
		f.Status = "dead_letter"
	}
	fs := &fullSearch{Service: s, scope: f, filter: newFilter(c), deadline: time.Now().Add(s.cfg.SearchTime), from: from, at: from}
	out := &fs.page
	out.DeadLetters = store.RawJSON("[]")
	if c.TransactionID != "" && from == (Position{}) {
		if out.DeadLetters, err = s.Store.SearchDeadLetters(ctx, f, fs.filter.ids, searchDeadLetters); err != nil {
			return nil, err
		}
	}
	for more := true; more; more = fs.at.Queue != "" && !fs.exhausted() {
		if err := fs.read(ctx); err != nil {
			return nil, err
		}
	}
	if fs.at.Queue == "" {
		out.complete()
		return s.render(ctx, out, &out.Messages)
	}
	_, total, err := s.Store.SearchSize(ctx, f)
	if err != nil {
		return nil, err
	}
	out.continueAt(fs.at, total)
	return s.render(ctx, out, &out.Messages)
}

// exhausted is false until the search has moved, so that a client which continues makes progress.
func (fs *fullSearch) exhausted() bool {
	return fs.at != fs.from && (len(fs.page.Messages) == fs.scope.Limit || fs.bytes >= fs.cfg.SearchBytes || time.Now().After(fs.deadline))
}

// read searches the segments of one statement.
func (fs *fullSearch) read(ctx context.Context) error {
	segments, err := fs.Store.SearchSegments(ctx, fs.scope, fs.filter.hashes(), fs.at.SearchPosition, segmentsPerRead, scanBytes)
	if err != nil {
		return err
	}
	for i := range segments {
		seg := &segments[i]
		fs.at = Position{seg.SearchPosition, fs.at.Passed + seg.Checked + seg.Outside}
		fs.page.Search.Searched += seg.Checked
		if seg.Blob == nil || fs.exhausted() {
			return nil
		}
		if err := fs.searchSegment(ctx, seg); err != nil || fs.at.Offset >= seg.Base {
			return err
		}
	}
	return nil
}

// searchSegment moves the position below the segment, or to the first match that does not fit into this call.
func (fs *fullSearch) searchSegment(ctx context.Context, seg *store.SearchSegment) error {
	fs.bytes += decodedSize(seg.Blob)
	offsets, err := fs.matchingOffsets(seg)
	if err != nil {
		fs.unreadable(ctx, seg.PartitionID, seg.Base, err)
		fs.page.Search.Unreadable += fs.moveTo(seg.Base - 1)
		return nil
	}
	for len(offsets) > 0 {
		if offsets, err = fs.keep(ctx, seg, offsets); err != nil {
			return err
		}
		if len(offsets) > 0 {
			if fs.page.Search.Searched += fs.moveTo(offsets[0]); fs.exhausted() {
				return nil
			}
		}
	}
	fs.page.Search.Searched += fs.moveTo(seg.Base - 1)
	return nil
}

// moveTo returns the number of messages that it passed.
func (fs *fullSearch) moveTo(offset int64) int64 {
	n := fs.at.Offset - offset
	fs.at.Offset, fs.at.Passed = offset, fs.at.Passed+n
	return n
}

// matchingOffsets returns the matches in a segment, highest first.
func (fs *fullSearch) matchingOffsets(seg *store.SearchSegment) (offsets []int64, err error) {
	var opened []byte
	err = fs.Reader.Unpack(seg.Blob, 0, int(seg.Offset-seg.Base+1), func(i int, f segment.Frame) error {
		if fs.filter.matchesID(&f) && !fs.filter.onlyID() {
			if err := f.Open(fs.Keys, &opened); err != nil {
				return err
			}
		}
		if fs.filter.matches(&f) {
			offsets = append(offsets, seg.Base+int64(i))
		}
		return nil
	})
	slices.Reverse(offsets)
	return offsets, err
}

// keep reads the state of the first matches, and adds those with the wanted status to the page. It returns the
// matches that remain. Messages that were deleted meanwhile are left out.
func (fs *fullSearch) keep(ctx context.Context, seg *store.SearchSegment, offsets []int64) ([]int64, error) {
	high, n := offsets[0], 1
	for n < min(len(offsets), fs.scope.Limit-len(fs.page.Messages)) && high-offsets[n] < searchRows {
		n++
	}
	listed, err := fs.listPartition(ctx, store.PartitionRange{
		Tenant: fs.scope.Tenant, Queue: seg.Queue, Partition: seg.Partition, Start: high, Limit: int(high - offsets[n-1] + 1),
	})
	if err != nil && !errors.Is(err, entry.ErrNoPartition) {
		return nil, err
	}
	kept := slices.DeleteFunc(listed.Messages, func(m message) bool {
		return m.PartitionID != seg.PartitionID || !slices.Contains(offsets[:n], m.Offset) || fs.scope.Status != "" && m.Status != fs.scope.Status
	})
	if _, members := bySegment(kept); members[seg.SegmentKey] != nil {
		fs.fill(ctx, seg.SegmentKey, seg.Blob, members[seg.SegmentKey], nil)
		fs.page.Messages = append(fs.page.Messages, kept...)
	}
	return offsets[n:], nil
}
