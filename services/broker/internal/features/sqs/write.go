package sqs

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/internal/collector"
	"github.com/queenmq/queen/services/internal/envelope"
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/sqlcall"
)

const (
	// fixedPartitions is the number of partitions for messages without a group.
	fixedPartitions = 16
	// segmentBytes is the size from which further requests go to the next of those. Every receive reads whole segments.
	segmentBytes = 16 << 10
	// maxWriteBytes limits the messages of one transaction (invariant byte-bounds).
	maxWriteBytes = 8 << 20
)

// message is ready to be packed.
type message struct {
	segment.Frame
	partition string    // empty for any of the fixed ones
	key       uuid.UUID // duplicates have the same
	delay     *int      // nil for that of the queue
	source    Handle    // of a message that is being moved
	secret    bool      // that message is encrypted, and stays so in any queue
}

func sizeOf(messages []message) (n int) {
	for i := range messages {
		n += messages[i].Size()
	}
	return n
}

func sendFits(batch []*dbcall.Waiter[[]message, []SendResult], next []message) bool {
	n := sizeOf(next)
	for _, w := range batch {
		n += sizeOf(w.In)
	}
	return n <= maxWriteBytes
}

// place gives every message a partition, and orders them by partition. The messages of a request without a group stay together.
func (q *queue) place(requests ...[]message) []message {
	var (
		placed []message
		fixed  string
		size   int
		rank   = map[string]int{}
	)
	for _, request := range requests {
		if fixed == "" || size >= segmentBytes {
			fixed, size = "sqs-"+strconv.Itoa(int(q.nextPartition.Add(1)%fixedPartitions)), 0
		}
		size += sizeOf(request)
		for _, m := range request {
			m.partition = cmp.Or(m.partition, fixed)
			rank[m.partition] = cmp.Or(rank[m.partition], len(rank)+1)
			placed = append(placed, m)
		}
	}
	slices.SortStableFunc(placed, func(a, b message) int { return rank[a.partition] - rank[b.partition] })
	return placed
}

// write packs placed messages and passes them to commit, which reports whether it has stored them.
func (q *queue) write(ctx context.Context, messages []message, commit func(Segments) (stored bool, err error)) error {
	for exact := false; ; exact = true {
		segments, err := q.pack(ctx, messages, exact)
		if err != nil {
			return err
		}
		stored, err := commit(segments)
		if sqlcall.MustEncrypt(err) && !exact {
			continue
		}
		if stored && err == nil {
			q.count(collector.Counts{PushMessages: int64(len(messages))})
			for i, partition := range segments.Partitions {
				q.Announcer.Pushed(q.Tenant, q.Name, partition, int(segments.Counts[i]))
			}
		}
		return err
	}
}

// pack builds one segment for each partition. exact is as for queues.Settings.Key.
func (q *queue) pack(ctx context.Context, messages []message, exact bool) (out Segments, _ error) {
	to := segment.Destination{Tenant: q.Tenant, Queue: q.Name, Key: q.Settings.Key(ctx, q.Tenant, q.Name, exact)}
	// The database also asks for encryption if the messages come from a queue that encrypts.
	if exact || slices.ContainsFunc(messages, func(m message) bool { return m.secret }) {
		if to.Key = q.Keys.Current(); to.Key == nil {
			return out, fmt.Errorf("the message is encrypted, so set QUEEN_ENCRYPTION_KEY: %w", envelope.ErrUnknownKey)
		}
	}
	var frames []segment.Frame
	for i := range messages {
		frames, to.Partition = append(frames, messages[i].Frame), messages[i].partition
		if i+1 < len(messages) && messages[i+1].partition == to.Partition {
			continue
		}
		packed, err := q.Packer.Build(to, frames)
		if err != nil {
			return out, fmt.Errorf("pack segment: %w", err)
		}
		out.Partitions, out.Counts = append(out.Partitions, to.Partition), append(out.Counts, int32(packed.Count))
		out.Hashes, out.Blobs, frames = append(out.Hashes, packed.Hashes), append(out.Blobs, packed.Blob), frames[:0]
	}
	return out, nil
}

// storeMessages stores the messages of several sends in one transaction. The result of a duplicate is that of its original.
func (q *queue) storeMessages(ctx context.Context, requests [][]message) ([][]SendResult, error) {
	all := slices.Concat(requests...)
	byKey := make(map[uuid.UUID]SendResult, len(all))
	for _, m := range slices.Backward(all) {
		byKey[m.key] = SendResult{ID: m.MessageID}
	}
	left := q.place(requests...)
	for stored := false; !stored; {
		if left = slices.DeleteFunc(left, func(m message) bool { return byKey[m.key] != SendResult{ID: m.MessageID} }); len(left) == 0 {
			break
		}
		var known []SendResult
		err := q.write(ctx, left, func(segments Segments) (_ bool, err error) {
			known, stored, err = q.database().SQSSend(ctx, q.StoredQueue, q.describe(segments, left))
			return stored, err
		})
		if err != nil {
			return nil, err
		}
		for i, sent := range known {
			byKey[left[i].key] = cmp.Or(sent, byKey[left[i].key])
		}
	}
	q.metrics.sent.Add(int64(len(left)))
	q.metrics.duplicate.Add(int64(len(all) - len(left)))
	results := make([]SendResult, len(all))
	for i := range all {
		results[i] = byKey[all[i].key]
	}
	return splitLike(requests, results), nil
}

func (q *queue) describe(segments Segments, messages []message) SendCall {
	in := SendCall{Segments: segments}
	delayed := slices.ContainsFunc(messages, func(m message) bool { return m.delay != nil })
	for i := range messages {
		if m := &messages[i]; q.FIFO {
			in.Keys, in.IDs = append(in.Keys, m.key), append(in.IDs, m.MessageID)
		} else if delayed {
			in.Delays = append(in.Delays, m.delay)
		}
	}
	return in
}
