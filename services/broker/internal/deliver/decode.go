package deliver

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/settle"
	"github.com/queenmq/queen/services/internal/envelope"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

const (
	// messageOverhead is the approximate size of a message in a response, without its payload and headers.
	messageOverhead = 512
	// messageBytes is how much larger a typical message is in a response than as a frame, not
	// counting queue, partition and group names.
	messageBytes = 304
	// maxReply limits one response, unless its first message alone is larger (invariant
	// byte-bounds).
	maxReply = 16 << 20
	// queueLease is the default lease time of a queue. It also replaces the queue's own where that only
	// decides how long a delivered batch is remembered.
	queueLease = time.Minute
	// maxScratch keeps one huge batch from pinning its memory for ever.
	maxScratch = 1 << 20
)

// decoding is the reusable state of a result while its segments are decoded.
type decoding struct {
	result          *Result
	encoder         Encoder
	dst             []byte
	message         Message
	failures        map[int64]int // of the current partition's messages, by offset
	ranges          []uuid.UUID   // of the current batch, from that of the next message that begins one
	rangeSize, left int           // messages in each of them, and left in the current one
	stored          string        // the time of the current segment
	last            sortKey
	hashes          []byte // of the current partition, if the registry needs them
	base            int64  // offset of the first message in the current segment
	count           int    // messages written
	hash            bool
	leased          []settle.LeasedPartition // the partitions written, if the registry needs them
	keys            *envelope.Keyring
	opened          []byte // the current payload, if it was encrypted
}

// write encodes one frame. Its payload is checked although pushes check theirs: timers
// of generation 5 and replayed dead letters can store bytes that are not JSON, and one
// such payload would make the whole response unparsable after every lease.
func (r *decoding) write(index int, f segment.Frame) error {
	if err := f.Open(r.keys, &r.opened); err != nil {
		return err
	}
	m := &r.message
	if r.rangeSize > 0 {
		if r.left == 0 {
			m.PartitionID, r.ranges, r.left = r.ranges[0].String(), r.ranges[1:], r.rangeSize
		}
		r.left--
	}
	m.ID, m.TransactionID, m.ProducerSub, m.Data = f.MessageID, f.TransactionID, f.ProducerSub, store.AsJSON(f.Payload)
	m.Offset, m.HasOffset, m.TraceID, m.HasTrace = r.base+int64(index), true, f.TraceID, f.HasTrace
	m.Headers, m.CreatedAt = f.Headers, r.last.next(r.stored, f.MessageID)
	m.MessageAttempt = 0 // a first delivery leaves it out
	if failures := r.failures[m.Offset]; failures > 0 || m.Attempt > 1 {
		m.MessageAttempt = failures + 1
	}
	r.dst = r.encoder.Append(r.dst, r.result, m)
	r.count++
	if r.hash {
		r.hashes = segment.AppendHash(r.hashes, f.TransactionID)
	}
	return nil
}

// reset drops the references to the previous result.
func (r *decoding) reset() {
	clear(r.leased)
	*r = decoding{leased: r.leased[:0], hashes: r.hashes[:0], opened: r.opened[:0]}
	if cap(r.opened) > maxScratch {
		r.opened = nil
	}
	if cap(r.hashes) > maxScratch {
		r.hashes = nil
	}
}

// decode passes the claimed messages to the encoder, one segment at a time, and sets p.result unless
// nothing was claimed. A damaged partition must not hold up those that were claimed with it, so it is
// left out and listed in the result. It becomes the error only if no other partition remains.
func (p *popState) decode(ctx context.Context, claimed []store.Popped) error {
	room := p.room(claimed)
	if room == 0 {
		return nil
	}
	result := &Result{PopHeader: p.header()}
	result.RateLimited = p.limit.Limited
	r, _ := p.scratch.Get().(*decoding)
	defer func() {
		r.reset()
		p.scratch.Put(r)
	}()
	r.hash, r.keys = !p.req.Query.AutoAck, p.Keys
	r.result, r.encoder, r.dst = result, p.req.Encoder, p.Replies.Get(room)
	if r.encoder == nil {
		r.encoder = keepMessages{}
	}
	var failure error
	for i := range claimed {
		c, size, count, kept := &claimed[i], len(r.dst), r.count, result.messages
		r.message.PopTail = wire.PopTail{
			Queue: c.Queue, PartitionID: c.PartitionID.String(), Partition: c.Partition, Attempt: max(1, c.DeliveryAttempt), Suspect: c.History.Suspect,
		}
		if result.PartitionsClaimed == 0 { // the header names the first partition that is delivered
			result.Partition, result.PartitionID = c.Partition, r.message.PartitionID
		}
		err := p.decodePartition(ctx, r, c)
		if err == nil {
			for range c.Cursors() {
				result.PartitionsClaimed++
			}
			continue
		}
		damage, ok := errors.AsType[*DamagedError](err)
		if !ok {
			return err
		}
		p.keepUndelivered(ctx, c)
		r.dst, r.count, result.messages = r.dst[:size], count, kept
		result.Damaged, failure = append(result.Damaged, damage.PopDamage), err
	}
	if result.PartitionsClaimed == 0 {
		return failure
	}
	if r.hash {
		p.Registry.Keep(p.worker, r.leased, p.rememberedFor())
	}
	result.Buffer = p.Replies.Charge(r.encoder.Finish(r.dst, result), &p.memory.response)
	p.result, p.count, p.partitions = result, r.count, result.PartitionsClaimed
	return nil
}

// header returns the fields of the result that do not depend on its messages.
func (p *popState) header() wire.PopHeader {
	h := wire.PopHeader{Queue: p.req.Queue, LeaseID: p.worker, Group: p.req.Query.Group, Conflation: p.conflation.All, Conflict: p.conflict()}
	h.Autopilot = p.choice()
	if p.req.Query.AutoAck {
		h.LeaseID = ""
	}
	return h
}

// room estimates the size of the response. It returns 0 if there are no messages.
func (p *popState) room(claimed []store.Popped) int {
	n := 0
	for i := range claimed {
		c := &claimed[i]
		each := messageBytes + len(c.Queue) + len(c.Partition) + len(p.req.Query.Group)
		for j := range c.Segments {
			s := &c.Segments[j]
			n += s.Take*each + decodedSize(s.Blob)*s.Take/max(s.Count, 1)
		}
	}
	return min(n, maxReply)
}

// decodedSize estimates the decoded size of a blob, up to maxReply.
func decodedSize(blob []byte) int {
	if len(blob) == 0 { // the segment is cached in decoded form
		return 0
	}
	size, known, err := segment.DecodedSize(blob)
	if err != nil || !known {
		size = uint64(len(blob))
	}
	return int(min(size, maxReply))
}

func (p *popState) decodePartition(ctx context.Context, r *decoding, c *store.Popped) error {
	r.hashes, r.failures = r.hashes[:0], c.History.Failures
	r.ranges, r.rangeSize, r.left = c.Ranges, c.RangeSize, 0
	for i := range c.Segments {
		s := &c.Segments[i]
		r.stored, r.base = s.CreatedAt, s.Base
		if i == 0 {
			r.last = p.ends.before(c.Log(), s.Base+int64(s.Start), s.CreatedAt)
		}
		if err := p.unpack(ctx, r, c, s); err != nil {
			// The partition cannot get past this segment, so the log names its position.
			p.Logger.ErrorContext(ctx, "segment not readable", slog.String(logging.KeyTenant, p.req.Tenant.String()), slog.String(logging.KeyQueue, p.req.Queue),
				slog.String(logging.KeyPartition, c.Partition), slog.String(logging.KeyPartitionID, c.Log().String()),
				slog.Int64(logging.KeyOffset, s.Base+int64(s.Start)), logging.Err(err))
			// The claim has checked the segment's key, so an envelope that names another one is damaged.
			if errors.Is(err, segment.ErrCorrupt) || errors.Is(err, segment.ErrTooLarge) || errors.Is(err, envelope.ErrUnknownKey) {
				return &DamagedError{wire.PopDamage{Partition: c.Partition, PartitionID: c.Log().String(), Offset: s.Base + int64(s.Start)}, err}
			}
			return fmt.Errorf("%w: %w", ErrFailed, err)
		}
	}
	if len(c.Segments) > 0 {
		p.ends.remember(c.Log(), c.Last(), r.last)
	}
	if r.hash {
		r.leased = p.register(r.leased, c, r.hashes)
	}
	return nil
}

// register records a batch for its acks, given the hashes of its messages, and appends its cursors to leased.
func (p *popState) register(leased []settle.LeasedPartition, c *store.Popped, hashes []byte) []settle.LeasedPartition {
	for k := range c.Cursors() {
		p.Registry.Delivered(k.ID, p.req.Query.Group, p.worker, k.Last, hashes[k.Skip*segment.HashSize:][:k.Count*segment.HashSize], p.rememberedFor())
		leased = append(leased, settle.LeasedPartition{Partition: k.ID, Group: p.req.Query.Group})
	}
	return leased
}

// rememberedFor returns how long the registry keeps the lease.
func (p *popState) rememberedFor() time.Duration {
	return cmp.Or(time.Duration(p.req.Query.LeaseSeconds)*time.Second, queueLease)
}

// DamagedError reports a stored segment that cannot be read. No group can get past it.
type DamagedError struct {
	wire.PopDamage
	cause error
}

func (e *DamagedError) Error() string {
	return fmt.Sprintf("partition %q (%s) cannot be read at offset %d: %v; restore the segment, or seek the group past it",
		wire.UserName(e.Partition), e.PartitionID, e.Offset, e.cause)
}

// Unwrap makes it an ErrFailed.
func (e *DamagedError) Unwrap() []error { return []error{ErrFailed, e.cause} }

// keepUndelivered prevents the loss of a damaged partition's messages. A lease already does that,
// and until it expires it also keeps the partition from failing every pop. An autoAck claim has
// already moved the cursor, so it is turned into such a lease.
func (p *popState) keepUndelivered(ctx context.Context, c *store.Popped) {
	if !p.req.Query.AutoAck {
		return
	}
	first := c.First()
	undone, err := p.Store.UndoAutoAck(context.WithoutCancel(ctx), c.PartitionID, p.req.Query.Group, p.worker, first, c.Last())
	if !undone {
		p.Logger.ErrorContext(ctx, "an autoAck pop skipped the batch of a damaged segment; seek the group back to read it",
			slog.String(logging.KeyPartitionID, c.PartitionID.String()), slog.String(logging.KeyGroup, p.req.Query.Group),
			slog.Int64(logging.KeyOffset, first), logging.Err(err))
	}
}

// ErrNotStored means that a segment was deleted after its messages were claimed.
var ErrNotStored = errors.New("the segment is no longer stored")

// Slice is a run of messages in a large segment.
type Slice struct {
	PartitionID   uuid.UUID
	store.Segment       // without its blob
	Size          int64 // decoded
	Start, Take   int
}

// UnpackSlice is like segment.Reader.Unpack, for a consumer that claims its messages without a pop. It shares the pops'
// segment cache and their budget for decoding.
func (s *Service) UnpackSlice(ctx context.Context, sl Slice, fn func(index int, f segment.Frame) error) error {
	// Such consumers read several segments of a partition at once, so each has an entry. No group has an empty name.
	at := position{queue: sl.PartitionID.String(), partition: strconv.FormatInt(sl.Base, 10) + " " + sl.CreatedAt.Format(time.RFC3339Nano)}
	count := int(sl.End - sl.Base + 1)
	caches := s.segments != nil && sl.Take < count
	if caches {
		if a, _ := s.segments.at(at, 0); a.frames != nil && a.frames.Holds(sl.Start, sl.Take) {
			return a.frames.Unpack(sl.Start, sl.Take, fn)
		}
	}
	memory := s.Decoding.Reservation()
	defer memory.Release()
	if err := memory.Grow(ctx, 2*sl.Size); err != nil { // stored and decoded
		return err
	}
	blob, err := s.readBlob(ctx, sl)
	if err != nil {
		return err
	}
	if caches {
		limit, from := s.segments.limit/keptShare, sl.Start
		if sl.Size < limit { // concurrent consumers arrive in any order
			from = 0
		}
		if frames, err := s.Reader.Decode(blob, from, int(limit)); err == nil && frames.Holds(sl.Start, sl.Take) {
			s.segments.put(cachedFrames{position: at, count: count, next: from, frames: frames})
			return frames.Unpack(sl.Start, sl.Take, fn)
		}
	}
	return s.Reader.Unpack(blob, sl.Start, sl.Take, fn)
}

func (s *Service) readBlob(ctx context.Context, sl Slice) ([]byte, error) {
	release, err := s.Admission.Acquire(ctx, limits.ClassPop)
	if err != nil {
		return nil, err
	}
	defer release()
	stored, found, err := s.Store.SegmentAt(ctx, sl.PartitionID, sl.Base)
	if err == nil && (!found || stored.Base != sl.Base || !stored.CreatedAt.Equal(sl.CreatedAt)) {
		return nil, ErrNotStored
	}
	return stored.Blob, err
}

// millisecondText is the length of a timestamp up to and including its milliseconds.
const millisecondText = len("2006-01-02T15:04:05.000")

// sortKey is the createdAt and the id of the last message delivered from a partition. Stream runners
// sort a batch by these, so they must ascend with the offsets (invariant sortable-batches).
type sortKey struct {
	createdAt string
	id        uuid.UUID
}

// next returns the createdAt of the next message. That is its stored time, raised as far as needed
// for the message to sort last, also for a client that keeps only milliseconds.
func (k *sortKey) next(stored string, id uuid.UUID) string {
	at := max(stored, k.createdAt) // the format has a fixed width, so it sorts as text
	if bytes.Compare(id[:], k.id[:]) <= 0 && millisecondOf(at) == millisecondOf(k.createdAt) {
		if t, err := time.Parse(time.RFC3339Nano, at); err == nil {
			at = t.Truncate(time.Millisecond).Add(time.Millisecond).Format(createdAt)
		}
	}
	k.createdAt, k.id = at, id
	return at
}

func millisecondOf(at string) string { return at[:min(len(at), millisecondText)] }

const (
	// batchEndSlots is the number of batches whose last sort key a broker remembers.
	batchEndSlots = 4096
	// maxCarriedLead is how far a raised createdAt may be ahead of the stored one and still carry over
	// to the next batch. Without it, a fast stream of unordered ids would drift without bound.
	maxCarriedLead = time.Second
)

// batchEnds remembers how recent batches ended, so that createdAt does not step back between two pops
// after it was raised. An entry may be lost at any time: the order within a batch does not need it.
type batchEnds [batchEndSlots]batchEndSlot

type batchEndSlot struct {
	mu        sync.Mutex // protects the other fields
	partition uuid.UUID
	offset    int64
	key       sortKey
}

func (e *batchEnds) slot(partition uuid.UUID, offset int64) *batchEndSlot {
	return &e[(binary.BigEndian.Uint64(partition[8:])+uint64(offset))%batchEndSlots]
}

// remember records the sort key of the message at an offset.
func (e *batchEnds) remember(partition uuid.UUID, offset int64, key sortKey) {
	s := e.slot(partition, offset)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.partition, s.offset, s.key = partition, offset, key
}

// before returns the sort key that the message at an offset must follow, given its stored time. It is
// zero if none is known.
func (e *batchEnds) before(partition uuid.UUID, offset int64, stored string) sortKey {
	s := e.slot(partition, offset-1)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.partition != partition || s.offset != offset-1 {
		return sortKey{}
	}
	if s.key.createdAt > stored {
		t, err := time.Parse(time.RFC3339Nano, stored)
		if err != nil || s.key.createdAt > t.Add(maxCarriedLead).Format(createdAt) {
			return sortKey{}
		}
	}
	return s.key
}
