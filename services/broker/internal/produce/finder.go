package produce

import (
	"context"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/dedup"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

// sidecarPage is the number of offsets that the search reads in one call.
const sidecarPage = 64 << 10

// ErrUndecided is the error of a message whose outcome is Undecided. It counts as a lost connection.
var ErrUndecided = fmt.Errorf("the message may have been stored and deleted since the response was lost: %w", io.ErrUnexpectedEOF)

// NewFence returns a random fence. It avoids the small numbers that other advisory locks use.
func NewFence() int64 { return math.MaxUint32 + rand.Int64N(math.MaxInt64-math.MaxUint32) }

// Found is what became of a message, and where it is stored if the search has seen that.
type Found struct {
	Fate Fate
	At   wire.Position
}

// Fate says whether a message was stored.
type Fate uint8

// The outcomes.
const (
	NotStored Fate = iota // it was never stored
	WasStored
	Undecided // what would show it has been deleted or is damaged
)

// Finder searches the recent messages of partitions.
type Finder struct {
	DB     *pgdb.DB
	Store  *store.Store
	Reader *segment.Reader
}

// Revoke waits for the pushes that run under a fence, and rejects later ones.
func (f Finder) Revoke(ctx context.Context, fence int64) error {
	return f.Store.RevokeFence(ctx, fence)
}

// Find returns the outcomes, by message id, of a push to a partition that began at the given time.
func (f Finder) Find(ctx context.Context, in dedup.Partition, began time.Time, messages []*segment.Frame) (map[uuid.UUID]Found, error) {
	r, err := f.since(ctx, in, began)
	if err != nil {
		return nil, err
	}
	s := search{Finder: f, recent: r, outcomes: map[uuid.UUID]Found{}, byHash: map[[segment.HashSize]byte][]*segment.Frame{}}
	for _, m := range messages {
		hash := segment.Hash(m.TransactionID)
		s.outcomes[m.MessageID], s.byHash[hash] = Found{}, append(s.byHash[hash], m)
	}
	if err := s.inSegments(ctx); err != nil {
		return nil, err
	}
	if err := s.inSidecar(ctx); err != nil {
		return nil, err
	}
	if !s.complete {
		s.mark(Found{Fate: Undecided}, messages...)
	}
	return s.outcomes, nil
}

// search is the state of one Find.
type search struct {
	Finder
	recent
	byHash   map[[segment.HashSize]byte][]*segment.Frame
	outcomes map[uuid.UUID]Found
	stored   int
}

// storedAt is the outcome of a message that has this offset.
func (s *search) storedAt(offset int64) Found {
	return Found{WasStored, wire.Position{PartitionID: s.partition, Offset: offset}}
}

func (s *search) done() bool { return s.stored == len(s.outcomes) }

// mark sets the outcome of those of the messages that the search is for and has not found yet.
func (s *search) mark(outcome Found, messages ...*segment.Frame) {
	for _, m := range messages {
		if was, wanted := s.outcomes[m.MessageID]; !wanted || was.Fate == WasStored {
			continue
		}
		if s.outcomes[m.MessageID] = outcome; outcome.Fate == WasStored {
			s.stored++
		}
	}
}

// inSegments reads the segments whose sidecar rows are gone, as they are after a long outage.
func (s *search) inSegments(ctx context.Context) (err error) {
	for at := s.first; at < s.sidecar && !s.done(); {
		var read bool
		if at, read, err = s.read(ctx, at); !read {
			s.complete = false
			return err
		}
	}
	return nil
}

// inSidecar looks for the transaction ids, and compares the message ids of the matches.
func (s *search) inSidecar(ctx context.Context) error {
	for next := s.sidecar; next <= s.last && !s.done(); {
		page, err := s.Store.SidecarPage(ctx, s.partition, next-1, sidecarPage)
		if err != nil {
			return err
		}
		if len(page.Bases) == 0 || page.Bases[0] > next { // deleted during the search
			s.complete = false
			return nil
		}
		matches := map[int64]map[[segment.HashSize]byte]bool{} // by base offset
		page.Rows(func(base, end int64, hashes []byte) {
			next = end + 1
			for offset := base; len(hashes) > 0; offset, hashes = offset+1, hashes[segment.HashSize:] {
				hash := [segment.HashSize]byte(hashes)
				switch same := s.byHash[hash]; {
				case same == nil:
				case len(same) == 1 && same[0].TransactionID == same[0].MessageID.String(): // generated, so no other message has it
					s.mark(s.storedAt(offset), same[0])
				case matches[base] == nil:
					matches[base] = map[[segment.HashSize]byte]bool{hash: true}
				default:
					matches[base][hash] = true
				}
			}
		})
		for base, hashes := range matches {
			if err := s.compare(ctx, base, hashes); err != nil {
				return err
			}
		}
	}
	return nil
}

// compare decides about the messages whose transaction ids occur in a segment. If that is gone, the id may be
// another message's. Within the dedup window this makes no difference, because only one of them is stored.
func (s *search) compare(ctx context.Context, base int64, hashes map[[segment.HashSize]byte]bool) error {
	if _, read, err := s.read(ctx, base); read || err != nil {
		return err
	}
	outcome := Found{Fate: Undecided}
	if s.deduplicated {
		outcome.Fate = WasStored
	}
	for hash := range hashes {
		s.mark(outcome, s.byHash[hash]...)
	}
	return nil
}

// read marks the messages of the segment at an offset as stored, and returns the offset after it. ok is false if
// the segment is gone or damaged.
func (s *search) read(ctx context.Context, offset int64) (next int64, ok bool, err error) {
	seg, found, err := s.Store.SegmentAt(ctx, s.partition, offset)
	if !found {
		return 0, false, err
	}
	damage := s.Reader.Unpack(seg.Blob, 0, int(seg.End-seg.Base+1), func(i int, m segment.Frame) error {
		s.mark(s.storedAt(seg.Base+int64(i)), &m)
		return nil
	})
	return seg.End + 1, damage == nil, nil
}

// recent describes what was written to a partition since a push began.
type recent struct {
	partition uuid.UUID // zero if it does not exist
	// The offsets from first to last were written since then. Those from sidecar on have sidecar rows.
	first, sidecar, last int64
	// complete means that nothing else was written since then and has been deleted.
	complete bool
	// deduplicated means that all of these offsets are within the queue's dedup window.
	deduplicated bool
}

// firstMargin is how long the first attempt of since expects its statement to take.
const firstMargin = 250 * time.Millisecond

// since reads what was written after began. The clocks may differ, so the database gets an age, which it counts back from
// whenever the statement arrives. The age includes a margin for that, and a result that took longer is read again.
func (f Finder) since(ctx context.Context, in dedup.Partition, began time.Time) (recent, error) {
	for margin := firstMargin; ; {
		sent := time.Now()
		r, err := f.recent(ctx, in, max(sent.Sub(began), 0)+margin)
		took := time.Since(sent)
		if err != nil || took <= margin {
			return r, err
		}
		margin = 2 * took
	}
}

// recent calls log_recent_writes_v1.
func (f Finder) recent(ctx context.Context, in dedup.Partition, age time.Duration) (r recent, err error) {
	err = sqlcall.For(f.DB, in.Tenant).Row(ctx, "find recent messages",
		`SELECT r_pid, r_first, r_sidecar, r_last, r_complete, r_deduplicated FROM queen.log_recent_writes_v1($1, $2, $3, $4)`,
		[]any{in.Tenant, in.Queue, in.Partition, age.Seconds()}, &r.partition, &r.first, &r.sidecar, &r.last, &r.complete, &r.deduplicated)
	return r, err
}
