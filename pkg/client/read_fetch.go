package client

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"
)

const (
	// readBytes is the size of the records that one fetch of a reader asks for.
	readBytes = 4 << 20
	// readBacklog is the number of unread messages from which a fetch takes no further partition.
	// Otherwise long partitions would be read in shares far smaller than their stored segments.
	readBacklog = 4096
	// seekPrecision is the number of messages at which a search by time stops, because reading them
	// is cheaper than more requests.
	seekPrecision = 8
)

// seek advances the positions to shortly before their first message from notBefore on. It is a
// binary search in all partitions at once, as times never decrease within a partition.
func (r *reader) seek(ctx context.Context, positions []*position) error {
	type search struct {
		*position
		high int64 // the wanted offset is at most this
	}
	var searches []*search
	for _, p := range positions {
		if !p.notBefore.IsZero() {
			searches = append(searches, &search{p, p.end})
		}
	}
	for {
		searches = slices.DeleteFunc(searches, func(s *search) bool { return s.high-s.next <= seekPrecision })
		if len(searches) == 0 {
			return nil
		}
		entries := make([]FetchEntry, len(searches))
		for i, s := range searches {
			entries[i] = r.entry(s.position, s.next+(s.high-s.next)/2, 1)
		}
		results, err := r.fetch(ctx, 0, entries)
		if err != nil {
			return err
		}
		for i, s := range searches {
			// A message that was not returned counts as new enough: starting early loses nothing.
			if records := results[i].Records; len(records) > 0 && records[0].CreatedAt.Before(s.notBefore) {
				s.next = entries[i].Offset + 1
			} else {
				s.high = entries[i].Offset
			}
		}
	}
}

// drain delivers the messages of each position up to its end, or up to the first hidden one.
func (r *reader) drain(ctx context.Context, positions []*position) error {
	open := slices.Clone(positions)
	for {
		open = slices.DeleteFunc(open, func(p *position) bool { return p.next >= p.end })
		if len(open) == 0 {
			return nil
		}
		n := 0
		for backlog := int64(0); n < len(open) && backlog < readBacklog; n++ {
			backlog += open[n].end - open[n].next
		}
		advanced, err := r.deliverNext(ctx, open[:n])
		if err != nil {
			return err
		}
		// A full response still has some record, so one without any means that all are hidden.
		if !advanced {
			for _, p := range open[:n] {
				r.hidden += p.end - p.next
			}
			open = open[n:]
		}
	}
}

// deliverNext delivers what one fetch returns, and reports whether any position has changed.
func (r *reader) deliverNext(ctx context.Context, positions []*position) (advanced bool, err error) {
	entries := make([]FetchEntry, len(positions))
	for i, p := range positions {
		entries[i] = r.entry(p, p.next, readBytes/len(positions))
	}
	results, err := r.fetch(ctx, 0, entries)
	if err != nil {
		return false, err
	}
	var records []*Record
	var unreadable error
	for i, p := range positions {
		before := *p
		records = r.take(records, p, results[i])
		advanced = advanced || *p != before
		if err := results[i].Err; err != nil && !errors.Is(err, ErrOffsetOutOfRange) && !errors.Is(err, ErrPartitionReplaced) {
			unreadable = err
		}
	}
	// Times never decrease within a partition, so a stable sort keeps each in order.
	slices.SortStableFunc(records, func(a, b *Record) int { return a.CreatedAt.Compare(b.CreatedAt) })
	for _, record := range records {
		if !r.yield(record, nil) {
			return false, errReadStopped
		}
	}
	return advanced, unreadable
}

// take appends the wanted records of a result, and advances the position past them.
func (r *reader) take(records []*Record, p *position, result FetchResult) []*Record {
	if errors.Is(result.Err, ErrPartitionReplaced) {
		p.end = p.next // a reader that follows finds the successor next
		return records
	}
	// Retention raises the start, and the end drops if the partition was deleted.
	p.next, p.end = max(p.next, result.LogStart), min(p.end, result.HighWatermark)
	for _, record := range result.Records {
		if !r.ceiling.IsZero() && record.CreatedAt.After(r.ceiling) {
			p.end = p.next
		}
		if record.Offset >= p.end {
			p.next = max(p.next, p.end) // the broker has left out replays for one group
			break
		}
		p.next, record.PartitionID = record.Offset+1, cmp.Or(record.PartitionID, p.id)
		if !record.CreatedAt.Before(p.notBefore) {
			records = append(records, record)
		}
	}
	return records
}

// fetch fails as a whole if the queue does not exist.
func (r *reader) fetch(ctx context.Context, wait time.Duration, entries []FetchEntry) (results []FetchResult, err error) {
	err = r.persist(ctx, func() (err error) {
		results, err = r.client.fetch(ctx, wait, entries)
		return err
	})
	if err == nil && errors.Is(results[0].Err, ErrNotFound) {
		err = results[0].Err
	}
	return results, err
}

func (r *reader) page(ctx context.Context, since time.Time, after string) (page ChangedPage, err error) {
	err = r.persist(ctx, func() (err error) {
		page, err = r.client.changedPage(ctx, r.queue, since, after)
		return err
	})
	return page, err
}

// persist makes a call. A reader that follows repeats it through outages, pop maintenance and a suspension.
func (r *reader) persist(ctx context.Context, call func() error) error {
	for failures := 1; ; failures++ {
		err := call()
		r.connected = r.connected || err == nil
		passing := errors.Is(err, ErrPopMaintenance) || errors.Is(err, ErrTenantSuspended) || r.connected && Temporary(err)
		if !passing || !r.options.Follow || ctx.Err() != nil {
			return err
		}
		if failures == 1 {
			r.client.log.WarnContext(ctx, "queen: cannot read the queue, and will keep trying", "queue", r.queue, "error", err)
		}
		if !sleep(ctx, backoff(failures, err)) {
			return ctx.Err()
		}
	}
}
