package dedup

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
)

// load reads from the database until it can return a Mark for the partition.
func (c *Cache) load(parent context.Context, partition Partition, q *query, began time.Time) Mark {
	ctx, cancel := context.WithTimeout(parent, c.cfg.Wait)
	defer cancel()
	for {
		now := c.now()
		e := c.entry(partition, now)
		gap := int64(gapSmall)
		if now.Sub(began) >= slowAfter {
			gap = gapLarge
		}
		switch e.next(now, gap) {
		case stepMark:
			return c.narrow(parent, e.mark(q), q)
		case stepNothing:
			return unverified()
		case stepScan:
			return c.scan(ctx, partition, q)
		}
		if err := c.advance(ctx, e, gap); err != nil {
			c.failed(ctx, err, logAttrs(partition)...)
			return c.narrow(parent, e.mark(q), q)
		}
	}
}

// failed counts and logs a failed read. attrs identifies the partition.
func (c *Cache) failed(ctx context.Context, err error, attrs ...slog.Attr) {
	c.metrics.failures.Add(ctx, 1)
	if ctx.Err() == nil && c.warnings.due(c.now()) {
		c.log.LogAttrs(ctx, slog.LevelWarn, "the dedup window could not be read", append(attrs, logging.Err(err))...)
	}
}

func logAttrs(partition Partition) []slog.Attr {
	return []slog.Attr{
		slog.String(logging.KeyTenant, partition.Tenant.String()), slog.String(logging.KeyQueue, partition.Queue), slog.String(logging.KeyPartition, partition.Partition),
	}
}

// advance performs the next read for a partition, unless another caller has already done so.
func (c *Cache) advance(ctx context.Context, e *entry, gap int64) error {
	select {
	case e.token <- struct{}{}:
		defer func() { <-e.token }()
	case <-ctx.Done():
		return ctx.Err()
	}
	switch e.next(c.now(), gap) {
	case stepReadPartition:
		return c.readStates(ctx, e)
	case stepReadPage:
		return c.readPage(ctx, e)
	}
	return nil
}

// acquireReader limits the number of concurrent reads. A slot covers only one page, so that a large
// partition does not delay the small ones. It stands in for an admission slot, whose holders may wait for these reads.
func (c *Cache) acquireReader(ctx context.Context) (done func(), err error) {
	select {
	case c.readers <- struct{}{}:
		return func() { <-c.readers }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// Refresh reads the states of those partitions that are unknown or expired, in one query. A caller
// with many partitions calls it before TryMark or Mark, which would read each state separately.
func (c *Cache) Refresh(ctx context.Context, partitions []Partition) {
	now := c.now()
	var stale []*entry
	for _, partition := range partitions {
		if c.isWindowless(partition, now) {
			continue
		}
		e := c.entry(partition, now)
		if e.next(now, gapSmall) != stepReadPartition {
			continue
		}
		// Waiting for a token while holding others could deadlock. Mark waits for that read instead.
		select {
		case e.token <- struct{}{}:
			stale = append(stale, e)
		default:
		}
	}
	if len(stale) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, c.cfg.Wait)
	defer cancel()
	err := c.readStates(ctx, stale...)
	for _, e := range stale {
		<-e.token
	}
	if err != nil {
		c.failed(ctx, err, logAttrs(stale[0].partition)...)
	}
}

// readStates reads and applies the states of entries whose tokens the caller holds.
func (c *Cache) readStates(ctx context.Context, entries ...*entry) error {
	from, queries := make([]position, len(entries)), make([]store.DedupQuery, len(entries))
	for i, e := range entries {
		var window int
		from[i], window = e.known()
		queries[i] = e.partition.query(from[i], window)
	}
	sent := c.now()
	states, err := c.states(ctx, queries...)
	if err != nil {
		return err
	}
	for i, e := range entries {
		c.applyState(ctx, e, from[i], states[i], sent)
	}
	return nil
}

func (c *Cache) applyState(ctx context.Context, e *entry, from position, state *store.DedupState, sent time.Time) {
	state = cmp.Or(state, &store.DedupState{})
	cold, gen, grown := e.applyState(from, state.LaneState, sent, c.now())
	c.account(grown)
	if cold {
		if !c.hydrate(ctx, e, gen, state.LaneState, sent) {
			return
		}
		from.gen = gen
	}
	if state.Rows != nil {
		from.tip, from.cold = state.Last, cold
		c.applyPage(ctx, e, from, state.Rows)
	}
}

// hydrate reserves memory for the window of a cold partition, and reports whether it may be loaded.
func (c *Cache) hydrate(ctx context.Context, e *entry, gen int, l store.LaneState, sent time.Time) bool {
	reserve := (l.Last - l.Start + 1) * bytesPerID
	if !c.admit(e, reserve, sent) {
		c.suppress(ctx, e)
		return false
	}
	grown, ok := e.hydrate(gen, l, sent, reserve)
	c.account(grown - reserve)
	if ok {
		c.metrics.hydrations.Add(ctx, 1)
	}
	return ok
}

func (p Partition) query(known position, window int) store.DedupQuery {
	return store.DedupQuery{Tenant: p.Tenant, Queue: p.Queue, Partition: p.Partition, Known: known.id, Window: window, Verified: known.verified}
}

func (c *Cache) states(ctx context.Context, queries ...store.DedupQuery) (states []*store.DedupState, err error) {
	var sent time.Time
	err = sqlcall.Holding(ctx, c.acquireReader, func(ctx context.Context) error {
		sent = c.now()
		states, err = c.store.DedupStates(ctx, queries, slack, gapSmall)
		return err
	})
	if err != nil {
		return nil, err
	}
	for i, state := range states {
		if state != nil && state.Window <= 0 {
			c.windowless.Add(queueKey{queries[i].Tenant, queries[i].Queue}, sent)
		}
	}
	return states, nil
}

func (c *Cache) readPage(ctx context.Context, e *entry) error {
	from := e.position()
	page, err := c.page(ctx, from.id, from.verified)
	if err != nil {
		return err
	}
	c.applyPage(ctx, e, from, &page)
	return nil
}

func (c *Cache) applyPage(ctx context.Context, e *entry, from position, page *store.Sidecar) {
	if !from.cold {
		c.metrics.catchUps.Add(ctx, 1)
	}
	c.charge(e, e.applyPage(&c.builders, from, page))
}

func (c *Cache) page(ctx context.Context, id uuid.UUID, after int64) (page store.Sidecar, err error) {
	err = sqlcall.Holding(ctx, c.acquireReader, func(ctx context.Context) error {
		page, err = c.store.SidecarPage(ctx, id, after, pageOffsets)
		return err
	})
	return page, err
}

// scan returns a Mark for a suppressed partition. It reads and compares the window without caching
// it.
func (c *Cache) scan(ctx context.Context, partition Partition, q *query) Mark {
	states, err := c.states(ctx, partition.query(position{}, 0))
	if err != nil {
		c.failed(ctx, err, logAttrs(partition)...)
		return unverified()
	}
	l := states[0]
	if l == nil || l.PartitionID == uuid.Nil || l.Window <= 0 {
		return unverified()
	}
	c.metrics.scans.Add(ctx, 1)
	m := Mark{PartitionID: l.PartitionID, Window: l.Window, Verified: l.Start - 1}
	for l.Last-m.Verified > gapSmall {
		page, err := c.page(ctx, m.PartitionID, m.Verified)
		if err != nil {
			c.failed(ctx, err, logAttrs(partition)...)
			break
		}
		if len(page.Bases) == 0 {
			m.Verified = l.Last
			break
		}
		page.Rows(func(base, end int64, hashes []byte) {
			if q.match(hashes) {
				q.rows = append(q.rows, row{base, int(end - base + 1)})
			}
		})
		q.rows = newest(q.rows)
		m.Verified = page.Ends[len(page.Ends)-1]
	}
	for _, r := range q.rows {
		m.Suspects = append(m.Suspects, r.base)
	}
	c.metrics.suspects.Add(ctx, int64(len(m.Suspects)))
	return m
}

// newest returns the newest rows, as many as may be read under the partition lock. If all rows are
// known to contain duplicates, that is sufficient: any of them that is still in the window makes
// SQL reject the segment, and if none is, no older row is either.
func newest(rows []row) []row {
	frames := 0
	for i, r := range slices.Backward(rows) {
		frames += r.frames
		if n := len(rows) - i; n > 1 && (n > MaxSuspects || frames > MaxSuspectFrames) {
			return rows[i+1:]
		}
	}
	return rows
}

// confirmFrames is the number of frames that confirm reads per query.
const confirmFrames = pageOffsets

// confirm reads the suspects, newest first, and keeps those that really contain one of the hashes,
// up to the limits of a Mark.
func (c *Cache) confirm(ctx context.Context, id uuid.UUID, q *query) bool {
	var found []row // in descending order
	for rest := q.rows; len(rest) > 0; {
		var bases []int64
		for frames := 0; len(rest) > 0 && frames < confirmFrames; rest = rest[:len(rest)-1] {
			r := rest[len(rest)-1]
			bases, frames = append(bases, r.base), frames+r.frames
		}
		page, err := c.suspects(ctx, id, bases)
		if err != nil {
			c.failed(ctx, err, slog.String(logging.KeyPartitionID, id.String()))
			return false
		}
		var hits []row
		page.Rows(func(base, end int64, hashes []byte) {
			if q.match(hashes) {
				hits = append(hits, row{base, int(end - base + 1)})
			}
		})
		slices.Reverse(hits)
		found = append(found, hits...)
		if !withinLimits(found) {
			break
		}
	}
	slices.Reverse(found)
	q.rows = append(q.rows[:0], newest(found)...)
	return true
}

func (c *Cache) suspects(ctx context.Context, id uuid.UUID, bases []int64) (rows store.Sidecar, err error) {
	err = sqlcall.Holding(ctx, c.acquireReader, func(ctx context.Context) error {
		rows, err = c.store.SidecarRows(ctx, id, bases)
		return err
	})
	return rows, err
}
