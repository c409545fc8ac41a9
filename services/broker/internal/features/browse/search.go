package browse

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/wire"
)

// Search is like Page, but lists only the messages that match. It searches a limited
// amount, so a page can be empty and still have a next one. f.Offset must be zero.
func (s *Service) Search(ctx context.Context, f MessageFilter, c Criteria) ([]byte, error) {
	unlisted, err := s.Store.HasUnlistedMessages(ctx, f)
	if err != nil {
		return nil, err
	}
	var out page
	sc, err := s.scan(ctx, func(ctx context.Context, behind *message, limit int) ([]message, bool, error) {
		part := f
		part.Limit, part.Tokens = limit, true
		if behind != nil {
			part.After = behind.token
		}
		doc, err := s.Store.ListMessages(ctx, part)
		if err != nil {
			return nil, false, err
		}
		var p struct {
			page
			Tokens []string `json:"tokens"`
		}
		if err := json.Unmarshal(doc, &p); err != nil {
			return nil, false, fmt.Errorf("read the listing: %w", err)
		}
		if len(p.Tokens) < len(p.Messages) {
			return nil, false, fmt.Errorf("read the listing: %d page tokens for %d messages", len(p.Tokens), len(p.Messages))
		}
		setOffsets(p.Messages)
		for i := range p.Messages {
			p.Messages[i].token = p.Tokens[i]
		}
		if behind == nil {
			out.Mode = p.Mode
		}
		return p.Messages, p.Next != "", nil
	}, c, f.Limit)
	if err != nil {
		return nil, err
	}
	sc.report.Unlisted = unlisted
	out.Messages, out.Total, out.Search = sc.kept, len(sc.kept), &sc.report
	if !sc.report.Complete {
		out.Next = sc.last.token
	}
	return s.render(ctx, &out, &out.Messages)
}

const (
	// segmentsPerRead is how many partitions and segments one statement examines.
	segmentsPerRead = 2000
	// searchDeadLetters is how many dead letters a search by transaction id lists.
	searchDeadLetters = 100
)

// fullSearch is one call of SearchAll.
type fullSearch struct {
	*Service
	scope    MessageFilter
	filter   *filter
	deadline time.Time
	bytes    int64
	from, at Position // at has no queue once nothing is left

	page struct {
		Messages    []message       `json:"messages"`
		DeadLetters json.RawMessage `json:"deadLetters"`
		progress
	}
}

// SearchAll lists up to f.Limit matching messages. It goes through the segments of one partition after another,
// so unlike Search it reaches every stored message, but not in the order of time. It searches a limited amount,
// so a page can be empty and still have a next one.
func (s *Service) SearchAll(ctx context.Context, f MessageFilter, c Criteria, from Position) (_ []byte, err error) {
	if f.Status == "failed" {
		f.Status = "dead_letter"
	}
	fs := &fullSearch{Service: s, scope: f, filter: newFilter(c), deadline: time.Now().Add(s.cfg.SearchTime), from: from, at: from}
	out := &fs.page
	out.DeadLetters = json.RawMessage("[]")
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
func (fs *fullSearch) searchSegment(ctx context.Context, seg *SearchSegment) error {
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
func (fs *fullSearch) matchingOffsets(seg *SearchSegment) (offsets []int64, err error) {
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
func (fs *fullSearch) keep(ctx context.Context, seg *SearchSegment, offsets []int64) ([]int64, error) {
	high, n := offsets[0], 1
	for n < min(len(offsets), fs.scope.Limit-len(fs.page.Messages)) && high-offsets[n] < searchRows {
		n++
	}
	listed, err := fs.listPartition(ctx, PartitionRange{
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

const (
	// searchNames is how many partitions one call examines, and namesPerRead how many it reads at once.
	searchNames  = 100_000
	namesPerRead = 5000
)

// SearchPartitions lists up to f.Limit partitions whose names contain text. It searches a limited amount,
// so a page can be empty and still have a next one.
func (s *Service) SearchPartitions(ctx context.Context, f MessageFilter, text string, from Position) ([]byte, error) {
	ids, next, err := s.matchNames(ctx, f, text, from)
	if err != nil {
		return nil, err
	}
	var out struct {
		Partitions json.RawMessage `json:"partitions"`
		progress
	}
	if out.Partitions, err = s.Store.DescribePartitions(ctx, ids); err != nil {
		return nil, err
	}
	out.Search.Searched = next.Passed - from.Passed
	if next.Queue == "" {
		out.complete()
		return wire.Marshal(out)
	}
	total, _, err := s.Store.SearchSize(ctx, f)
	if err != nil {
		return nil, err
	}
	out.continueAt(next, total)
	return wire.Marshal(out)
}

// matchNames returns the matches of one call. next has no queue if nothing is left.
func (s *Service) matchNames(ctx context.Context, f MessageFilter, text string, from Position) (ids []uuid.UUID, next Position, err error) {
	matches, deadline := entry.NameContains(text), time.Now().Add(s.cfg.SearchTime)
	for next = from; ; {
		rows, err := s.Store.SearchPartitions(ctx, f, next.SearchPosition, namesPerRead+1)
		if err != nil {
			return nil, next, err
		}
		n := 0
		for ; n < min(len(rows), namesPerRead) && len(ids) < f.Limit; n++ {
			if matches(rows[n].Name) {
				ids = append(ids, rows[n].ID)
			}
		}
		next = Position{Passed: next.Passed + int64(n)}
		if n < len(rows) {
			next.Queue, next.Partition = rows[n].Queue, rows[n].Name
		}
		if n == len(rows) || len(ids) == f.Limit || next.Passed-from.Passed >= searchNames || time.Now().After(deadline) {
			return ids, next, nil
		}
	}
}

// Position is where a search of all messages or partitions continues. The zero value is the start.
type Position struct {
	SearchPosition
	// Passed counts the messages or partitions before it.
	Passed int64
}

// ParsePosition reads a page token. The empty token stands for the start.
func ParsePosition(token string) (p Position, ok bool) {
	if token == "" {
		return p, true
	}
	text, err := base64.RawURLEncoding.DecodeString(token)
	ok = err == nil && json.Unmarshal(text, &p) == nil
	return p, ok && p.Queue != "" && p.Passed >= 0 && !strings.ContainsRune(p.Queue+p.Partition, 0)
}

func (p Position) token() string {
	text, _ := wire.Marshal(p) // numbers and strings always encode
	return base64.RawURLEncoding.EncodeToString(text)
}

// progress holds the members that say how far a search has come.
type progress struct {
	Search struct {
		Searched   int64    `json:"searched"`
		Unreadable int64    `json:"unreadable"`
		Progress   *float64 `json:"progress"`
		Complete   bool     `json:"complete"`
	} `json:"search"`
	Next string `json:"next,omitempty"`
}

func (p *progress) complete() {
	all := 1.0
	p.Search.Complete, p.Search.Progress = true, &all
}

// continueAt reports that more is left. The total is an estimate, or 0 if there is none.
func (p *progress) continueAt(next Position, total int64) {
	p.Next = next.token()
	if total > 0 {
		share := min(float64(next.Passed)/float64(total), 0.99)
		p.Search.Progress = &share
	}
}
