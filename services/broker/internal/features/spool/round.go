package spool

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/features/spool/disk"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/produce"
	"github.com/queenmq/queen/services/internal/envelope"
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
)

const (
	// roundBytes and roundMessages limit a round. A larger message is a round of its own.
	roundBytes    = 2 << 20
	roundMessages = produce.MaxSegmentMessages
	// copies is how often a message is in memory while it is stored: as a record, decrypted, framed,
	// packed and in the driver's buffer.
	copies = 5
	// lockWait is how long a round waits for a partition while it holds the locks of others.
	lockWait = store.LockWait(250 * time.Millisecond)
)

// round is a range of records that one transaction stores.
type round struct {
	store.SpoolRange
	writes     []*partitionWrite
	count      int // records
	duplicates int
	erased     int
	damaged    int64       // bytes
	last       disk.Record // the last record
	unreadable error       // why the only record could not be decoded
}

// partitionWrite is the messages of a round for one partition.
type partitionWrite struct {
	to     disk.Partition
	frames []segment.Frame // still to be stored
	secret bool            // one of them must be encrypted, whatever the queue's options are now
	// unsure maps the ids of the messages that a push may have stored to the fence of that push.
	unsure map[uuid.UUID]int64
	since  time.Time // when the first of those pushes began
	found  int       // messages that such a push did store
	// segment is built from frames, unless its Count is 0.
	segment store.PushSegment
}

// read reads the next round of the head.
func (d *drain) read(ctx context.Context, memory *limits.Reservation) (*round, error) {
	in, err := d.head.Read(d.at)
	if err != nil {
		return nil, err
	}
	defer in.Close()
	r := &round{SpoolRange: store.SpoolRange{File: d.head.ID, From: d.at, To: d.at}}
	byName := map[disk.Partition]*partitionWrite{}
	var m disk.Message
	var b *partitionWrite
	for bytes := int64(0); r.unreadable == nil; {
		size, err := in.Peek()
		if bytes += size; err != nil {
			return nil, err
		}
		if size > 0 && r.count > 0 && (bytes > roundBytes || r.count >= d.limit) {
			break
		}
		if size > roundBytes {
			if err := memory.Grow(ctx, min(copies*size, d.Pops.Decoding.Size())); err != nil {
				return nil, err
			}
		}
		record, ok, err := in.Next()
		if err != nil {
			return nil, err
		}
		if !ok {
			r.To = d.head.Size
			break
		}
		switch err := record.Decode(d.Keys, &m); {
		case err != nil && r.count > 0: // the record begins the next round
			return r.end(d.head, in), nil
		case errors.Is(err, envelope.ErrUnknownKey):
			return nil, fmt.Errorf("add the key to QUEEN_ENCRYPTION_OLD_KEYS: %w", err)
		case err != nil:
			r.unreadable = err
		case d.head.Copied(m.Partition.Tenant):
		case erased(d.tenants[m.Partition.Tenant], m.At):
			r.erased++
		default:
			if b == nil || b.to != m.Partition {
				b = byName[m.Partition]
			}
			if b == nil {
				if len(r.writes) == roundPartitions {
					return r.end(d.head, in), nil
				}
				b = &partitionWrite{to: m.Partition}
				byName[b.to], r.writes = b, append(r.writes, b)
			}
			b.add(&m)
		}
		r.To, r.last, r.count = record.End, record, r.count+1
	}
	return r.end(d.head, in), nil
}

func (r *round) end(f *disk.File, in *disk.Reader) *round {
	r.Last, r.damaged = r.To == f.Size, in.Damaged
	return r
}

func (b *partitionWrite) add(m *disk.Message) {
	b.frames, b.secret = append(b.frames, m.Frame), b.secret || m.Secret
	if m.Fence == 0 {
		return
	}
	if b.unsure == nil {
		b.unsure, b.since = map[uuid.UUID]int64{}, m.At
	}
	if b.unsure[m.Frame.MessageID] = m.Fence; m.At.Before(b.since) {
		b.since = m.At
	}
}

// store commits a round without the messages that are stored already or are duplicates.
func (d *drain) store(ctx context.Context, r *round) error {
	switch unknown, err := d.dropStored(ctx, r.writes); {
	case err != nil:
		return err
	case unknown && !d.head.Copy(): // a copy was searched for when it was made, or an operator has moved it back
		return produce.ErrUndecided
	}
	if err := d.dropRepeated(ctx, r); err != nil {
		return err
	}
	for reread := false; ; {
		left := slices.DeleteFunc(slices.Clone(r.writes), func(b *partitionWrite) bool { return len(b.frames) == 0 })
		segments, err := d.prepare(ctx, left, reread)
		if err != nil {
			return err
		}
		results, err := d.Store.DrainSpool(ctx, r.SpoolRange, segments, lockWait)
		if sqlcall.MustEncrypt(err) && !reread {
			reread = true
			continue
		}
		if text, noKey := sqlcall.MissingKey(err); noKey { // the messages wait for a broker that has one
			return fmt.Errorf("%s: %w", text, envelope.ErrUnknownKey)
		}
		if err != nil {
			if sqlcall.Ambiguous(err) {
				d.unconfirmed = r
			}
			return err
		}
		if !r.dropDuplicates(left, results) {
			for i, v := range results {
				d.Dedup.Wrote(left[i].to, v.PartitionID, v.BaseOffset, v.CreatedAt, segments[i].Hashes)
			}
			return nil
		}
	}
}

// dropRepeated removes the messages whose transaction id occurs earlier in their write, if the queue
// has a dedup window. The database compares a segment only with stored ones.
func (d *drain) dropRepeated(ctx context.Context, r *round) error {
	seen := map[string]struct{}{}
	repeated := func(f segment.Frame) bool {
		before := len(seen)
		seen[f.TransactionID] = struct{}{}
		return len(seen) == before
	}
	for _, b := range r.writes {
		if clear(seen); len(b.frames) < 2 || !slices.ContainsFunc(b.frames, repeated) {
			continue
		}
		windowed, err := d.Settings.Deduplicates(ctx, b.to.Tenant, b.to.Queue)
		if err != nil {
			return err
		}
		if clear(seen); windowed {
			r.duplicates += b.drop(func(i int) bool { return repeated(b.frames[i]) })
		}
	}
	return nil
}

// dropDuplicates removes the duplicates that the database has reported, and reports whether there
// were any. In that case it has stored nothing.
func (r *round) dropDuplicates(writes []*partitionWrite, results []store.PushVerdict) (again bool) {
	for n, v := range results {
		if v.Status == store.PushQueued {
			continue
		}
		dups := v.Dups
		again, r.duplicates = true, r.duplicates+writes[n].drop(func(i int) bool {
			if len(dups) == 0 || dups[0].Index != i {
				return false
			}
			dups = dups[1:]
			return true
		})
	}
	return again
}

// drop removes the frames at the positions that gone selects, and returns their number.
func (b *partitionWrite) drop(gone func(i int) bool) int {
	before, kept := len(b.frames), b.frames[:0]
	for i, f := range b.frames {
		if !gone(i) {
			kept = append(kept, f)
		}
	}
	b.frames, b.segment = kept, store.PushSegment{}
	return before - len(kept)
}
