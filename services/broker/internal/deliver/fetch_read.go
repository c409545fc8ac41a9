package deliver

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

const (
	// leastFetchResponse is the smallest reservation that a fetch waits for.
	leastFetchResponse = 4 << 10
	// recordReserve limits the reservation for the first record of a large segment. Without one, many
	// fetches could pass together and then overdraw the budget.
	recordReserve = 4 << 20
	// freeMemory is the memory for segments that needs no reservation, because admission limits how
	// many fetches use it at once.
	freeMemory = 256 << 10
	// fetchMemoryTimeout is how long a fetch waits for memory.
	fetchMemoryTimeout = 10 * time.Second
	// retryTimeout is how long a failed statement is retried.
	retryTimeout = 2 * time.Second
	// fetchEntryBytes and recordBytes are upper estimates of an entry and a record in a response, without
	// their names, texts and payloads.
	fetchEntryBytes = 216
	recordBytes     = 144
)

// errFull stops the decoding of a segment.
var errFull = errors.New("no room for the next record")

// read is one request and its latest result.
//
// Like a pop, it takes memory for the response first and for segments second. It waits only for the
// least that it needs, so responses get shorter under memory pressure (invariant byte-bounds).
type read struct {
	*Fetcher
	tenant  uuid.UUID
	entries []store.FetchEntry
	encoder FetchEncoder

	reply, segments limits.Reservation
	results         []wire.FetchResult
	records         []byte           // of all entries, in the order in which they were served
	count           int              // of records
	record          wire.FetchRecord // the current one; a local variable would escape through the encoder
	opened          []byte           // the current payload, if it was encrypted
}

func (s *Fetcher) newRead(tenant uuid.UUID, entries []wire.FetchEntry, encoder FetchEncoder) *read {
	r := &read{Fetcher: s, tenant: tenant, encoder: encoder, entries: make([]store.FetchEntry, len(entries)), reply: s.Replies.Budget().Reservation(), segments: s.Decoding.Reservation()}
	for i, e := range entries {
		r.entries[i] = store.FetchEntry(e)
	}
	return r
}

// release returns all memory. It keeps the results, so they must not have records.
func (r *read) release() {
	r.Replies.Put(r.records)
	r.records, r.opened = nil, nil
	r.segments.Release()
	r.reply.Release()
}

// decided reports whether an entry has records or an error.
func (r *read) decided() bool {
	return r.count > 0 || slices.ContainsFunc(r.results, func(e wire.FetchResult) bool { return e.Error != "" })
}

// run reads all entries. It starts at a random one, so that the same entries cannot use up every response.
func (r *read) run(ctx context.Context) error {
	if len(r.entries) == 0 {
		return nil
	}
	first := rand.N(len(r.entries)) //nolint:gosec // fairness needs no secure source
	for need := int64(0); ; {
		err := r.reserve(ctx, need)
		if err == nil {
			need, err = r.attempt(ctx, first)
		}
		if err != nil || need == 0 {
			return err
		}
		r.release()
	}
}

// reserve waits for memory. A large segment may hold a record beyond the response's reservation, so
// it also waits while such records overdraw the budget.
func (r *read) reserve(ctx context.Context, segments int64) error {
	ctx, cancel := context.WithTimeoutCause(ctx, fetchMemoryTimeout, limits.ErrOverloaded)
	defer cancel()
	if err := r.reply.Grow(ctx, max(leastFetchResponse, min(segments, recordReserve))); err != nil {
		return err
	}
	if err := r.segments.Grow(ctx, segments); err != nil || r.Decoding.Small(segments) {
		return err
	}
	return r.Replies.Budget().AwaitRepayment(ctx)
}

// attempt runs the statement and decodes its result, unless it needs more memory for a segment.
func (r *read) attempt(ctx context.Context, first int) (need int64, err error) {
	leave, err := r.Admission.Acquire(ctx, limits.ClassPop)
	if err != nil {
		return 0, err
	}
	defer leave()
	limits := r.limits(first)
	var fetched []store.Fetched
	err = dbcall.RetryRead(ctx, time.Now().Add(retryTimeout), func(ctx context.Context) (err error) {
		fetched, need, err = r.Store.Fetch(ctx, r.tenant, r.entries, limits)
		return err
	})
	if err != nil || need > 0 {
		return need, err
	}
	r.decode(ctx, fetched, limits)
	r.segments.Release()
	return 0, nil
}

// limits reserves as much of what the entries ask for as is available.
func (r *read) limits(first int) store.FetchLimits {
	if r.Maintenance() {
		return store.FetchLimits{First: first}
	}
	var want int64
	for i := range r.entries {
		want += r.entries[i].MaxBytes
	}
	// Each entry may exceed maxBytes with its first record. Records are held twice while they are put
	// into the order of the request.
	want = min(want+int64(len(r.entries)-1)*wire.FetchBytesDefault, wire.FetchBytesMax)
	bytes := min(r.reply.Extend(2*want)/2, wire.FetchBytesMax)
	return store.FetchLimits{First: first, Bytes: bytes, Memory: freeMemory + r.segments.Extend(3*bytes)}
}

// decode turns the result of the statement into r.results.
func (r *read) decode(ctx context.Context, fetched []store.Fetched, limits store.FetchLimits) {
	r.results = make([]wire.FetchResult, len(fetched))
	r.records = r.Replies.Get(int(min(estimate(fetched), limits.Bytes)))
	spans := make([][2]int, len(fetched))
	for n := range fetched {
		i := (limits.First + n) % len(fetched)
		spans[i][0] = len(r.records)
		r.results[i] = r.decodeEntry(ctx, &r.entries[i], &fetched[i], int(limits.Bytes))
		spans[i][1] = len(r.records)
	}
	for i, span := range spans {
		if span[0] < span[1] {
			r.results[i].Records = r.records[span[0]:span[1]]
		}
	}
}

// estimate returns the size of all records in the segments.
func estimate(fetched []store.Fetched) (n int64) {
	for i := range fetched {
		for _, s := range fetched[i].Segments {
			size, _, _ := segment.DecodedSize(s.Blob) // 0 for a damaged one, which decoding reports
			n += int64(min(size, segment.MaxDecodedBytes)) + (s.End-s.Base+1)*recordBytes
		}
	}
	return n
}

// decodeEntry appends the records of an entry to r.records, and returns the rest of its result.
func (r *read) decodeEntry(ctx context.Context, e *store.FetchEntry, f *store.Fetched, limit int) wire.FetchResult {
	result := wire.FetchResult{
		Queue: e.Queue, Partition: e.Partition, PartitionID: f.PartitionID, HasWatermarks: f.State != store.FetchUnknown, High: f.High, Start: f.Start,
	}
	var damage error
	switch f.State {
	case store.FetchUnknown:
		result.Error, result.Detail = wire.CodeUnknownQueue, fmt.Sprintf("the queue %q does not exist", e.Queue)
	case store.FetchReplaced:
		result.Error, result.Detail = wire.CodePartitionReplaced, fmt.Sprintf("the partition %s was removed, so offsets start again; continue at %d", e.PartitionID.UUID, f.Start)
	case store.FetchOutOfRange:
		result.Error, result.Detail = wire.CodeOffsetOutOfRange, fmt.Sprintf("offset %d is not between logStartOffset %d and highWatermark %d", e.Offset, f.Start, f.High)
	case store.FetchNoKey:
		result.Error, result.Detail = wire.CodeKeyMissing, fmt.Sprintf("offset %d needs the encryption key %s, which this broker does not have", e.Offset, f.KeyID)
	case store.FetchMissing:
		damage = errors.New("its segment is missing")
	case store.FetchReady:
		damage = r.decodeRecords(e, f, limit)
	case store.FetchEmpty:
	}
	if damage != nil {
		result.Error, result.Detail = wire.CodeSegmentCorrupt, fmt.Sprintf("offset %d cannot be read: %v", e.Offset, damage)
		r.Logger.ErrorContext(ctx, "segment not readable", slog.String(logging.KeyTenant, r.tenant.String()), slog.String(logging.KeyQueue, e.Queue),
			slog.String(logging.KeyPartition, e.Partition), slog.Int64(logging.KeyOffset, e.Offset), logging.Err(damage))
	}
	return result
}

// decodeRecords appends records until the entry's share or the limit of the response is reached. The
// first record of an entry may exceed the former, and the first of the response the latter. Damage is
// an error only at the entry's offset, so that a reader gets everything before it.
func (r *read) decodeRecords(e *store.FetchEntry, f *store.Fetched, limit int) error {
	if len(f.Segments) == 0 {
		return nil
	}
	first := max(e.Offset, f.Segments[0].Base)
	began, next := len(r.records), first
	for i := range f.Segments {
		s := &f.Segments[i]
		err := r.Reader.Unpack(s.Blob, int(next-s.Base), int(s.End-next+1), func(_ int, frame segment.Frame) error {
			if err := frame.Open(r.Keys, &r.opened); err != nil {
				return err
			}
			end := limit
			if next > first {
				end = min(limit, began+int(f.Share))
			}
			r.record = wire.FetchRecord{
				Offset: next, TransactionID: frame.TransactionID, Payload: store.AsJSON(frame.Payload), Headers: frame.Headers, StoredAt: s.CreatedAt,
				ID: frame.MessageID, TraceID: frame.TraceID, HasTrace: frame.HasTrace, ProducerSub: frame.ProducerSub,
			}
			if !r.add(next == first, end) {
				return errFull
			}
			next++
			return nil
		})
		r.record = wire.FetchRecord{} // it would keep the decoded segment in memory
		if errors.Is(err, errFull) || err != nil && next > first {
			return nil
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// add appends r.record if it is the first of the response, or if r.records stays within end bytes.
func (r *read) add(first bool, end int) bool {
	size := len(r.records)
	if r.count > 0 && size+len(r.record.Payload) > end {
		return false
	}
	grown := r.encoder.Append(r.records, first, &r.record)
	if r.count > 0 && len(grown) > end {
		return false
	}
	r.records = grown
	r.count++
	return true
}

// result puts the records into the order of the request, in a buffer that stays charged to the budget.
func (r *read) result() *FetchResult {
	size := len(r.records) + fetchEntryBytes
	for i := range r.results {
		size += fetchEntryBytes + len(r.results[i].Queue) + len(r.results[i].Partition) + len(r.results[i].Detail)
	}
	result := &FetchResult{Entries: r.results, Paused: r.count == 0 && r.Maintenance()}
	result.Buffer = r.Replies.Charge(r.encoder.Finish(r.Replies.Get(size), result), &r.reply)
	for i := range result.Entries {
		result.Entries[i].Records = nil // release returns their memory
	}
	return result
}
