package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"time"
)

const (
	// readPollInterval is the pause between the listings of a followed queue.
	readPollInterval = 250 * time.Millisecond
	// readWait is how long one fetch of a followed partition waits.
	readWait = 20 * time.Second
)

// ErrDelayed ends a [Client.Read] that delivered all it could, but left out messages that the
// queue's delayedProcessing still hides.
var ErrDelayed = errors.New("the queue's delayedProcessing still hides messages")

// errReadStopped unwinds a reader whose caller has left the loop.
var errReadStopped = errors.New("the caller stopped reading")

// ReadOptions selects the messages of [Client.Read]. The zero value reads all that are stored.
type ReadOptions struct {
	// Partition restricts the read to one partition.
	Partition string
	// From starts at the messages stored at or after a time, FromEnd at those pushed from now on, and
	// Offset at that offset of Partition. Set at most one of them.
	From    time.Time
	FromEnd bool
	Offset  *int64
	// PartitionID is that of the [Record] from which Offset was taken. If that partition was removed since,
	// the read starts at the first message of its successor.
	PartitionID string
	// Unordered says that Offset is that of an unordered message. A read from an offset covers only that kind, and
	// any other read covers both.
	Unordered Unordered
	// Follow waits for new messages and new partitions until the context ends, and outlives outages.
	Follow bool
	// CaughtUp is called with Follow whenever the messages found so far have been delivered.
	CaughtUp func()
}

func (o ReadOptions) check(queue string) error {
	switch {
	case queue == "":
		return invalid("a read needs a queue")
	case o.FromEnd && !o.From.IsZero() || o.Offset != nil && (o.FromEnd || !o.From.IsZero()):
		return invalid("set only one of From, FromEnd and Offset")
	case o.Offset != nil && (o.Partition == "" || *o.Offset < 0):
		return invalid("an offset needs a partition, and must not be negative")
	case o.PartitionID != "" && o.Offset == nil:
		return invalid("a partition id needs an offset")
	case bool(o.Unordered) && o.Offset == nil:
		return invalid("Unordered needs an offset; without one, a read covers both kinds of messages")
	case o.FromEnd && !o.Follow:
		return invalid("a read from the end finds nothing without Follow")
	}
	return nil
}

// Read returns the messages of a queue without consuming them: it takes no lease and creates no
// consumer group. Each partition is in order. Messages that retention deletes meanwhile are skipped.
//
// Without Follow, it ends after the messages that were stored when it began, even if producers go
// on; some of the next seconds can be included. Memory does not grow with the size of the queue.
// An error is the last element. It matches [ErrNotFound] if the queue does not exist, also with Follow.
func (c *Client) Read(ctx context.Context, queue string, options ReadOptions) iter.Seq2[*Record, error] {
	return func(yield func(*Record, error) bool) {
		r := &reader{client: c, queue: queue, options: options, yield: yield, floor: options.From, positions: map[logName]position{}}
		if err := r.run(ctx); err != nil && !errors.Is(err, errReadStopped) {
			yield(nil, err)
		}
	}
}

// reader is the state of one Read.
type reader struct {
	client  *Client
	queue   string
	options ReadOptions
	yield   func(*Record, error) bool

	// positions holds the partitions that were written recently or have hidden messages. In all
	// others, the messages still to be delivered are exactly those stored at or after floor. That
	// spares a followed queue an entry for each of its partitions.
	positions map[logName]position
	floor     time.Time
	// ceiling, if set, is later than all messages that were stored when the read began.
	ceiling time.Time
	// hidden counts the messages that delayedProcessing withheld.
	hidden int64
	// connected is set by the first response. Until then an outage is more likely a wrong URL.
	connected bool
}

// logName names one of the two logs of a partition.
type logName struct {
	name      string
	unordered Unordered
}

// position is how far a log has been read.
type position struct {
	logName
	id string
	// next is the offset to read, and end the one after the last known message.
	next, end int64
	// notBefore drops older messages, because a search by time leaves next a little early.
	notBefore   time.Time
	lastWriteAt time.Time
}

func (r *reader) run(ctx context.Context) error {
	err := r.options.check(r.queue)
	switch {
	case err != nil:
	case r.options.Partition != "":
		err = r.readPartition(ctx)
	case r.options.Follow:
		err = r.followQueue(ctx)
	default:
		err = r.readQueue(ctx)
	}
	if err == nil && r.hidden > 0 {
		return fmt.Errorf("%w: %d left out", ErrDelayed, r.hidden)
	}
	return err
}

func (r *reader) readPartition(ctx context.Context) error {
	o := r.options
	logs := []*position{{logName: logName{o.Partition, false}, notBefore: o.From}, {logName: logName{o.Partition, true}, notBefore: o.From}}
	if o.Offset != nil {
		logs = []*position{{logName: logName{o.Partition, o.Unordered}, id: o.PartitionID, next: *o.Offset}}
	}
	bounds, err := r.bounds(ctx, logs, 0)
	if err != nil {
		return err
	}
	for i, p := range logs {
		switch {
		case o.Offset != nil && errors.Is(bounds[i].Err, ErrOffsetOutOfRange):
			return bounds[i].Err
		case o.FromEnd:
			p.next = p.end
		case o.Offset == nil:
			p.next = bounds[i].LogStart
		}
	}
	if err := r.seek(ctx, logs); err != nil {
		return err
	}
	for {
		if err := r.drain(ctx, logs); err != nil || !o.Follow {
			return err
		}
		r.caughtUp()
		if bounds, err = r.bounds(ctx, logs, readWait); err != nil {
			return err
		}
		for i, p := range logs {
			if errors.Is(bounds[i].Err, ErrOffsetOutOfRange) {
				p.next = bounds[i].LogStart
			}
		}
	}
}

// bounds returns the watermarks of one log of a partition, or of the ordered and the unordered one, after waiting for a
// message at a next offset. It updates the positions' ends, and moves one to the successor of a log that was removed.
func (r *reader) bounds(ctx context.Context, logs []*position, wait time.Duration) ([]FetchResult, error) {
	entries := make([]FetchEntry, len(logs))
	for i, p := range logs {
		entries[i] = r.entry(p, p.next, 1)
	}
	// While there is no ordered log, its entry reads the unordered one. At that one's position it waits, and
	// it returns as replaced when the ordered log appears.
	both := len(logs) == 2
	if both && logs[0].id == "" && logs[1].id != "" {
		entries[0].PartitionID, entries[0].Offset = logs[1].id, logs[1].next
	}
	results, err := r.fetch(ctx, wait, entries)
	if err != nil {
		return nil, err
	}
	if both && results[0].PartitionID == results[1].PartitionID {
		results[0], logs[0].id, logs[0].next = FetchResult{}, "", 0
	}
	for i, p := range logs {
		result := results[i]
		if errors.Is(result.Err, ErrPartitionReplaced) {
			p.id, p.next = "", result.LogStart
		}
		p.id, p.end, p.unordered = cmp.Or(result.PartitionID, p.id), result.HighWatermark, p.unordered || result.Unordered
	}
	return results, nil
}

func (r *reader) entry(p *position, offset int64, maxBytes int) FetchEntry {
	return FetchEntry{Queue: r.queue, Partition: p.name, Unordered: p.unordered, PartitionID: p.id, Offset: offset, MaxBytes: maxBytes}
}

func (r *reader) readQueue(ctx context.Context) error {
	// Producers can create partitions faster than the caller reads, so the end is fixed as a time.
	// It comes from the recent writes, because this machine's clock may differ from the database's.
	newest, err := r.listRecent(ctx, func(ChangedPartition) {})
	if err != nil {
		return err
	}
	r.ceiling = newest.Add(writeTimeLag)
	_, err = r.pass(ctx, time.Time{})
	return err
}

func (r *reader) followQueue(ctx context.Context) error {
	var since time.Time
	if r.options.FromEnd {
		_, err := r.listRecent(ctx, func(p ChangedPartition) {
			log := logName{p.Name, p.Unordered}
			r.positions[log] = position{logName: log, id: p.ID, next: p.LastOffset + 1, end: p.LastOffset + 1, lastWriteAt: p.LastWriteAt}
		})
		if err != nil {
			return err
		}
		since = r.floor.Add(-writeTimeLag)
	}
	for {
		safeTime, err := r.pass(ctx, since)
		if err != nil {
			return err
		}
		r.floor = laterTime(r.floor, safeTime)
		maps.DeleteFunc(r.positions, func(_ logName, p position) bool { return p.settled(r.floor) })
		since = r.floor.Add(-writeTimeLag)
		for _, p := range r.positions {
			if p.lastWriteAt.Before(since) {
				since = p.lastWriteAt
			}
		}
		r.caughtUp()
		if !sleep(ctx, readPollInterval) {
			return ctx.Err()
		}
	}
}

// settled reports whether all known messages are delivered and older than floor, so that floor
// alone says where to continue.
func (p position) settled(floor time.Time) bool {
	return p.next >= p.end && p.lastWriteAt.Before(floor.Add(-writeTimeLag))
}

// listRecent visits the partitions that may have messages from the safe time on, and returns the
// latest of that time and their writes. For a read from the end, the safe time becomes the floor.
func (r *reader) listRecent(ctx context.Context, visit func(ChangedPartition)) (time.Time, error) {
	// Only the safe time is of interest here, so the listing asks for a time that selects nothing.
	page, err := r.page(ctx, time.Date(9999, time.January, 1, 0, 0, 0, 0, time.UTC), "")
	if err != nil {
		return time.Time{}, err
	}
	safeTime, newest := page.SafeTime, page.SafeTime
	if r.options.FromEnd {
		r.floor = safeTime
	}
	for after := ""; ; after = page.next {
		if page, err = r.page(ctx, safeTime.Add(-writeTimeLag), after); err != nil {
			return time.Time{}, err
		}
		for _, p := range page.Partitions {
			newest = laterTime(newest, p.LastWriteAt)
			visit(p)
		}
		if page.next == "" {
			return newest, nil
		}
	}
}

// pass delivers the new messages of the partitions written since a time, or of all partitions. It
// returns a time before which it has seen every write.
func (r *reader) pass(ctx context.Context, since time.Time) (safeTime time.Time, err error) {
	for after := ""; ; {
		page, err := r.page(ctx, since, after)
		if err != nil {
			return time.Time{}, err
		}
		if after == "" {
			safeTime = page.SafeTime
		}
		positions, err := r.locate(ctx, page.Partitions)
		if err != nil {
			return time.Time{}, err
		}
		if err := r.drain(ctx, positions); err != nil {
			return time.Time{}, err
		}
		for _, p := range positions {
			// A listing by write time can repeat a partition, and needs its position until the pass ends.
			if r.options.Follow && (!since.IsZero() || !p.settled(safeTime)) {
				r.positions[p.logName] = *p
			}
		}
		if after = page.next; after == "" {
			return safeTime, nil
		}
	}
}

// locate returns where to continue in each of the partitions.
func (r *reader) locate(ctx context.Context, partitions []ChangedPartition) ([]*position, error) {
	var all, unknown []*position
	for _, listed := range partitions {
		log := logName{listed.Name, listed.Unordered}
		p, known := r.positions[log]
		end := listed.LastOffset + 1
		// Offsets start at 0 again in a partition that was deleted and created anew.
		if !known || listed.ID != p.id || end < p.next {
			p = position{logName: log, next: listed.LogStart, notBefore: r.floor}
			if listed.LastWriteAt.Before(r.floor.Add(-writeTimeLag)) {
				p.next = end
			}
			unknown = append(unknown, &p)
		}
		p.id, p.end, p.lastWriteAt = listed.ID, end, listed.LastWriteAt
		all = append(all, &p)
	}
	return all, r.seek(ctx, unknown)
}

func (r *reader) caughtUp() {
	if r.options.CaughtUp != nil {
		r.options.CaughtUp()
	}
}

func laterTime(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
