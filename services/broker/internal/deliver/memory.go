package deliver

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/store"
)

// A pop takes memory from two budgets, in this order:
//
//	responses  from before its claim until the client has read the response
//	segments   for large stored segments, while they are fetched and decoded
//
// Before it claims, it waits for room for one message and for the segments that its queue needed
// last time. Its byte limit is then as much of the first budget as it can get without waiting, so
// responses get shorter under memory pressure. The database rolls back a claim whose blobs exceed
// the reserved memory, and the pop repeats it with more. Once messages are leased, a pop may still
// wait for segments that decode larger than expected, but it does not fail.
const (
	// leastResponse is the smallest reservation that a pop waits for.
	leastResponse = 4 << 10
	// usualResponse is the smallest reservation that a pop of small messages tries to get.
	usualResponse = 256 << 10
	// smallSegment is the largest segment that needs no reservation.
	smallSegment = 256 << 10
	// While ampleFree bytes are free (or half the budget, if that is less), every pop reserves the
	// full byte limit, whatever its queue needed last time.
	ampleFree = 4 * maxReply
	// memoryTimeout is how long a pop without a deadline waits for memory before it claims.
	memoryTimeout = 20 * time.Second
	// sizedSources bounds the queues whose sizes are remembered.
	sizedSources = 16384
)

// source is a queue, or the labels of a discovery pop.
type source struct {
	tenant                 uuid.UUID
	queue, namespace, task string
}

// sizes holds the bytes that recent pops of a source needed. It is zero for small messages.
type sizes struct {
	message  int64 // in a response
	segments int64 // of the budget for segments
	claim    int64 // of the messages of a claim, if that is near maxForwardedBytes or above
}

// memory holds the reservations of one pop.
type memory struct {
	response, segments limits.Reservation
	expected           sizes
	rejected           int64  // size of the blobs of a claim that was rolled back
	slot               func() // releases the admission slot; nil without one
}

func (p *popState) source() source {
	if p.req.Route == Discover {
		return source{tenant: p.req.Tenant, namespace: p.req.Query.Namespace, task: p.req.Query.Task}
	}
	return source{tenant: p.req.Tenant, queue: p.req.Queue}
}

// expect returns the memory that the next claim is likely to need.
func (p *popState) expect() (response, segments int64) {
	m := &p.memory
	m.expected, _ = p.sizes.Peek(p.source())
	// A reservation above the budget would overdraw it, and the pop would wait for itself.
	return max(min(m.expected.message, p.Replies.Budget().Size()), leastResponse), max(m.expected.segments, m.rejected)
}

// admitClaim waits for memory and then for a slot, which the caller releases by leaveSlot.
func (p *popState) admitClaim(ctx context.Context) (err error) {
	response, segments := p.expect()
	if err := p.reserve(ctx, response, segments); err != nil {
		return err
	}
	p.memory.slot, err = p.admit(ctx)
	return err
}

func (p *popState) leaveSlot() {
	if p.memory.slot != nil {
		p.memory.slot()
		p.memory.slot = nil
	}
}

// reserve waits for memory before a claim. The error is ErrOverloaded or that of ctx.
func (p *popState) reserve(ctx context.Context, response, segments int64) error {
	m := &p.memory
	if m.response.TryGrow(response) && m.segments.TryGrow(segments) {
		return nil
	}
	p.releaseMemory() // a waiting pop may hold only budgets that come earlier in the order
	limit := memoryTimeout
	if !p.deadline.IsZero() {
		limit = p.admissionLimit()
	}
	ctx, cancel := context.WithTimeoutCause(ctx, limit, ErrOverloaded)
	defer cancel()
	if err := m.response.Grow(ctx, response); err != nil {
		return err
	}
	return m.segments.Grow(ctx, segments)
}

// reserveForRound reserves memory without waiting, and returns the byte limit of a claim in a round. No slot limits
// the number of those, so they reserve little.
func (p *popState) reserveForRound() (bytes int64, ok bool) {
	response, _ := p.expect()
	if !p.memory.response.TryGrow(response) {
		return 0, false
	}
	bytes = min(p.memory.response.Extend(min(max(usualResponse, 2*p.expectedResponse()), roundBytes)), roundBytes)
	if p.peer != nil {
		bytes = min(bytes, p.peer.MaxBytes, p.peer.MaxStoredBytes)
	}
	return bytes, true
}

func (p *popState) releaseMemory() {
	p.memory.segments.Release()
	p.memory.response.Release()
}

// bounds reserves as much memory for the response as is available. It returns the size limit of the
// response and the limit on the blobs of the claim (0 for none).
func (p *popState) bounds() (response, stored int64) {
	m, responses := &p.memory, p.Replies.Budget()
	if responses == nil {
		return maxReply, 0
	}
	if p.peer != nil { // only the blobs pass through this broker
		return p.peer.MaxBytes, max(m.response.Extend(p.peer.MaxStoredBytes), smallSegment) + m.segments.Bytes()
	}
	if m.expected.message <= leastResponse {
		m.response.Extend(usualResponse)
	}
	want := int64(maxReply)
	// After a rollback, the queue's remembered sizes are known to be wrong.
	if m.rejected == 0 && !p.mayFillResponse() {
		want = p.expectedResponse()
	}
	response = min(m.response.Extend(want), maxReply)
	return response, max(2*response, smallSegment) + m.segments.Bytes()
}

// mayFillResponse reports whether the pop gets the full byte limit. A single message is delivered whatever
// the limit.
func (p *popState) mayFillResponse() bool {
	responses := p.Replies.Budget()
	return p.budget() > 1 && responses.Size()-responses.Used() >= min(ampleFree, responses.Size()/2)
}

// expectedResponse returns twice the size of a full batch of the source's recent messages.
func (p *popState) expectedResponse() int64 {
	return min(2*int64(p.budget())*max(p.memory.expected.message, int64(p.overhead())), maxReply)
}

// forwardedBounds is bounds for a claim that another broker makes. No slot limits the number of those, so
// a pop with the full byte limit reserves only room for the blobs, and the rest when they have arrived.
func (p *popState) forwardedBounds() (response, stored int64) {
	if p.mayFillResponse() {
		p.memory.response.Extend(maxForwardedBytes)
		return maxReply, maxForwardedBytes
	}
	response = min(p.memory.response.Extend(p.expectedResponse()), maxReply)
	return response, min(max(2*response, smallSegment), maxForwardedBytes)
}

// oversize reports whether the database rolled a claim back for its size, and records that size.
func (p *popState) oversize(err error) bool {
	stored, ok := store.OversizeClaim(err)
	if ok {
		p.memory.rejected = stored
		p.noteSizes(sizes{message: p.memory.expected.message, segments: stored})
	}
	return ok
}

// decodeWithinBudget decodes the claimed messages, and remembers their sizes for later pops.
func (p *popState) decodeWithinBudget(ctx context.Context, claimed []store.Popped) error {
	if len(claimed) == 0 {
		return nil
	}
	seen, err := p.awaitSegments(ctx, claimed)
	if err != nil {
		return err
	}
	if err := p.decode(ctx, claimed); err != nil || p.result == nil {
		return err
	}
	response := int64(len(p.result.Buffer.Bytes))
	seen.message, seen.claim = response/int64(p.count), max(response-int64(p.count*messageBytes), seen.claim-seen.claim/8)
	p.noteSizes(seen)
	return nil
}

// awaitSegments waits for the memory to decode the segments of a claim. It returns the source's sizes, updated
// for those segments.
func (p *popState) awaitSegments(ctx context.Context, claimed []store.Popped) (sizes, error) {
	seen := p.memory.expected
	need, sent := segmentMemory(claimed, len(p.Keys.IDs()) > 0)
	if !sent {
		return seen, nil
	}
	// Large segments are forgotten slowly: a queue may have small ones in between.
	seen.segments = max(need, seen.segments-seen.segments/8)
	return seen, p.awaitDecoding(ctx, need)
}

// awaitDecoding waits for the memory to decode a large segment. Such a segment may hold a
// message beyond the byte bound, so it also waits while those overdraw the budget.
func (p *popState) awaitDecoding(ctx context.Context, need int64) error {
	m, responses := &p.memory, p.Replies.Budget()
	if need <= smallSegment {
		return nil
	}
	small := p.Decoding.Small(need)
	if m.segments.TryGrow(need) && (small || !responses.Overdrawn()) {
		return nil
	}
	p.leaveSlot()
	p.noteSizes(sizes{message: m.expected.message, segments: need}) // later pops wait before they claim
	if err := m.segments.Grow(ctx, need); err != nil || small {
		return err
	}
	return responses.AwaitRepayment(ctx)
}

// segmentMemory returns the memory for the largest segment of a claim: two copies of its blob (one
// in the driver) and its frames. A broker that decrypts also needs room for one payload. sent is
// false if all segments were cached.
func segmentMemory(claimed []store.Popped, decrypts bool) (need int64, sent bool) {
	for i := range claimed {
		for j := range claimed[i].Segments {
			blob := claimed[i].Segments[j].Blob
			if len(blob) == 0 {
				continue
			}
			decoded, _, _ := segment.DecodedSize(blob) // 0 for a damaged one, which decoding reports
			frames := int64(min(cmp.Or(decoded, uint64(len(blob))), segment.MaxDecodedBytes))
			if decrypts {
				frames += frames * 3 / 4 / int64(max(claimed[i].Segments[j].Count, 1))
			}
			need = max(need, 2*int64(len(blob))+frames)
			sent = true
		}
	}
	return need, sent
}

// noteSizes remembers sizes for the next pops of the source, unless they are small.
func (p *popState) noteSizes(s sizes) {
	// Rounding up keeps the value from changing with every pop.
	if s.message = (s.message + messageOverhead - 1) / messageOverhead * messageOverhead; s.message <= messageOverhead {
		s.message = 0
	}
	if s.segments <= smallSegment {
		s.segments = 0
	}
	if s.claim <= maxForwardedBytes/2 {
		s.claim = 0
	}
	k := p.source()
	switch s {
	case p.memory.expected:
	case sizes{}:
		p.sizes.Remove(k)
	default:
		p.sizes.Add(source{k.tenant, strings.Clone(k.queue), strings.Clone(k.namespace), strings.Clone(k.task)}, s)
	}
}
