package timers

import (
	"cmp"
	"fmt"
	"hash/maphash"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/envelope"
	"github.com/queenmq/queen/services/internal/headers"
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/store"
)

const (
	// FirePartitions is the maximum number of partitions per fire. Pushes to these partitions wait
	// for its commit. Five calls with 20 partitions take as long as one with 100, but lock each
	// partition for a fifth of the time.
	FirePartitions = 20
	// PayloadMax is the maximum decompressed size of a payload.
	PayloadMax = 64 << 20
	// PackTimeout is the time after which the remaining compressed timers of a batch are released
	// instead of packed. A quarter of the lease applies if that is shorter. A few KB of compressed
	// payload can take as long as thousands of plain ones, so without this limit a batch could
	// outlast its lease on every attempt and never fire.
	PackTimeout = time.Second
)

// claimedTimer is a timer leased to this sweeper.
type claimedTimer struct {
	ClaimedTimer
	at time.Time // local time at which the claim returned
}

// late returns the lateness of the timer at now.
func (h *claimedTimer) late(now time.Time) time.Duration { return h.Late + now.Sub(h.at) }

// timerSegment is a packed segment and the timers it contains.
type timerSegment struct {
	FireSegment
	timers []*claimedTimer
}

// fireBatch holds the segments that one call fires in one transaction: at most one per partition,
// and at most FirePartitions in total.
type fireBatch []timerSegment

func (v fireBatch) timers() []*claimedTimer {
	if len(v) == 1 {
		return v[0].timers
	}
	var all []*claimedTimer
	for i := range v {
		all = append(all, v[i].timers...)
	}
	return all
}

func timersOf(batches []fireBatch) (all []*claimedTimer) {
	for _, v := range batches {
		all = append(all, v.timers()...)
	}
	return all
}

func (v fireBatch) segments() []FireSegment {
	segs := make([]FireSegment, len(v))
	for i := range v {
		segs[i] = v[i].FireSegment
	}
	return segs
}

func partitionOf(h *claimedTimer) segment.Destination {
	return segment.Destination{Tenant: h.Tenant, Queue: h.Queue, Partition: h.Partition}
}

// packFailure is a timer that cannot be packed.
type packFailure struct {
	timer *claimedTimer
	err   error
}

// batchBuilder packs claimed timers into batches.
type batchBuilder struct {
	packer  *segment.Packer
	reader  *segment.Reader
	keys    *envelope.Keyring
	limit   int64 // maximum frame bytes per batch
	timeout time.Duration
	seed    maphash.Seed
}

// distribute divides timers among n workers. A partition always goes to the same worker, so its
// messages stay in order and no two fires of this process compete for its lock.
func (l *batchBuilder) distribute(timers []*claimedTimer, n int) [][]*claimedTimer {
	if n == 1 {
		return [][]*claimedTimer{timers}
	}
	out := make([][]*claimedTimer, n)
	for _, h := range timers {
		i := maphash.Comparable(l.seed, partitionOf(h)) % uint64(n)
		out[i] = append(out[i], h)
	}
	return out
}

// build packs timers into batches, keeping their order. Once the timeout has passed, each
// compressed timer is returned in left, with all later timers of its partition. The first timer is
// always packed, which guarantees progress. The timers behind an unreadable one are returned in left
// too, because they must wait for it.
func (l *batchBuilder) build(timers []*claimedTimer) (batches []fireBatch, unpackable []packFailure, left []*claimedTimer) {
	began, c := time.Now(), newOpenBatch()
	late, failed := map[segment.Destination]bool{}, map[segment.Destination]bool{}
	for i, h := range timers {
		if late[partitionOf(h)] || i > 0 && h.PayloadZstd && time.Since(began) >= l.timeout {
			late[partitionOf(h)] = true
			left = append(left, h)
			continue
		}
		f, err := l.frame(h)
		if err != nil {
			failed[partitionOf(h)] = true
			unpackable = append(unpackable, packFailure{h, err})
			continue
		}
		if failed[partitionOf(h)] {
			left = append(left, h)
			continue
		}
		if size := int64(f.Size()); c.bytes > 0 && c.bytes+size > l.limit {
			batches, unpackable = l.seal(c, batches, unpackable)
			c = newOpenBatch()
		}
		c.add(h, f, l.key(h))
	}
	batches, unpackable = l.seal(c, batches, unpackable)
	return batches, unpackable, left
}

// frame returns the message that a timer delivers.
func (l *batchBuilder) frame(h *claimedTimer) (segment.Frame, error) {
	payload, err := l.payload(h)
	if err != nil {
		return segment.Frame{}, err
	}
	parsed, err := headers.Parse(h.Headers)
	if err != nil {
		return segment.Frame{}, err
	}
	return segment.Frame{
		MessageID: h.MessageID, TransactionID: h.Txn, ProducerSub: h.ProducerSub, Payload: store.AsJSON(payload), Headers: parsed,
		Encrypted: h.Encrypted && h.KeyID == "", // the client's own flag
	}, nil
}

// key returns the key that a timer's message or dead letter is encrypted with, or nil. A timer
// that was stored encrypted stays so, even if its queue was deleted or changed since.
func (l *batchBuilder) key(h *claimedTimer) *envelope.Key {
	if h.Encrypts || h.KeyID != "" {
		return l.keys.Current()
	}
	return nil
}

// payload returns the timer's payload, decrypted and decompressed if necessary.
func (l *batchBuilder) payload(h *claimedTimer) (payload []byte, err error) {
	if payload = h.Payload; h.KeyID != "" {
		if payload, err = l.keys.Open(nil, payload); err != nil {
			return nil, fmt.Errorf("decrypt the payload: %w", err)
		}
	}
	if !h.PayloadZstd {
		return payload, nil
	}
	if payload, err = l.reader.Expand(payload); err != nil {
		return nil, fmt.Errorf("decompress the payload: %w", err)
	}
	return payload, nil
}

// openBatch is a batch that has not been packed yet.
type openBatch struct {
	bytes      int64
	partitions []*partitionTimers
	at         map[segment.Destination]*partitionTimers
}

// partitionTimers holds the timers of an openBatch for one partition.
type partitionTimers struct {
	to     segment.Destination
	timers []*claimedTimer
	frames []segment.Frame
}

func newOpenBatch() *openBatch { return &openBatch{at: map[segment.Destination]*partitionTimers{}} }

func (c *openBatch) add(h *claimedTimer, f segment.Frame, key *envelope.Key) {
	where := partitionOf(h)
	l, ok := c.at[where]
	if !ok {
		l = &partitionTimers{to: where}
		c.at[where] = l
		c.partitions = append(c.partitions, l)
	}
	l.to.Key = cmp.Or(l.to.Key, key) // a segment is encrypted as a whole
	l.timers, l.frames = append(l.timers, h), append(l.frames, f)
	c.bytes += int64(f.Size())
}

// seal packs an open batch, splits it by FirePartitions and appends the parts to batches.
func (l *batchBuilder) seal(c *openBatch, batches []fireBatch, unpackable []packFailure) ([]fireBatch, []packFailure) {
	v := make(fireBatch, 0, len(c.partitions))
	for _, partition := range c.partitions {
		s, bad := l.pack(partition)
		unpackable = append(unpackable, bad...)
		if len(s.timers) > 0 {
			v = append(v, s)
		}
	}
	return slices.AppendSeq(batches, slices.Chunk(v, FirePartitions)), unpackable
}

// pack builds the segment for one partition, leaving out timers that cannot be packed.
func (l *batchBuilder) pack(in *partitionTimers) (s timerSegment, unpackable []packFailure) {
	packed, err := l.packer.Build(in.to, in.frames)
	if err != nil {
		in, unpackable = l.dropUnpackable(in)
		if len(in.frames) == 0 {
			return s, unpackable
		}
		if packed, err = l.packer.Build(in.to, in.frames); err != nil {
			for _, h := range in.timers {
				unpackable = append(unpackable, packFailure{h, fmt.Errorf("pack: %w", err)})
			}
			return s, unpackable
		}
	}
	s.FireSegment = FireSegment{
		Tenant: packed.Tenant, Queue: packed.Queue, Partition: packed.Partition, Hashes: packed.Hashes, Blob: packed.Blob,
		Keys: make([]string, len(in.timers)), Tokens: make([]uuid.UUID, len(in.timers)),
	}
	for i, h := range in.timers {
		s.Keys[i], s.Tokens[i] = h.Key, h.Token
	}
	s.timers = in.timers
	return s, unpackable
}

// dropUnpackable packs each frame alone to find those that fail.
func (l *batchBuilder) dropUnpackable(in *partitionTimers) (good *partitionTimers, unpackable []packFailure) {
	good = &partitionTimers{to: in.to}
	for i := range in.frames {
		if _, err := l.packer.Build(in.to, in.frames[i:i+1]); err != nil {
			unpackable = append(unpackable, packFailure{in.timers[i], fmt.Errorf("pack: %w", err)})
			continue
		}
		good.timers, good.frames = append(good.timers, in.timers[i]), append(good.frames, in.frames[i])
	}
	return good, unpackable
}
