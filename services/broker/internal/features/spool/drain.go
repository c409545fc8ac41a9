package spool

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"time"

	"github.com/google/uuid"
	"golang.org/x/time/rate"

	"github.com/queenmq/queen/services/broker/internal/features/spool/disk"
	"github.com/queenmq/queen/services/broker/internal/produce"
	"github.com/queenmq/queen/services/internal/collector"
	"github.com/queenmq/queen/services/internal/envelope"
	"github.com/queenmq/queen/services/internal/lifecycle"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
)

// purgeInterval is the least time between two purges of the spool's expired rows.
const purgeInterval = time.Hour

const (
	// drainPause is the pause of a drain that is idle or has failed.
	drainPause = 100 * time.Millisecond
	// roundPartitions limits the partitions that one transaction of the drain locks, because pushes to them wait.
	roundPartitions = 256
)

// drain moves messages from the log to the database. One goroutine owns it.
type drain struct {
	*Spool
	files *disk.Log

	head    *disk.File
	at      int64                     // the drained position of head
	known   bool                      // at is the position that the database has
	damaged int64                     // bytes of head that were skipped
	tenants map[uuid.UUID]TenantState // those of head, as read before the current round
	// limit is the most messages of the next round. It halves while the database rejects a round,
	// until one message is left.
	limit int
	// unconfirmed is a round whose transaction may have committed.
	unconfirmed *round
	failures    rate.Sometimes
	purged      time.Time
	pruned      time.Time
}

func newDrain(s *Spool) *drain {
	return &drain{Spool: s, files: s.log.Load(), limit: roundMessages, failures: rate.Sometimes{Interval: logInterval}}
}

func (d *drain) run(ctx context.Context) {
	for ctx.Err() == nil {
		if time.Since(d.pruned) >= pruneInterval && !d.Away() {
			if err := d.prune(ctx); err != nil && ctx.Err() == nil {
				d.failures.Do(func() { d.Logger.WarnContext(ctx, "spool: cannot check for erased tenants", logging.Err(err)) })
			}
			d.pruned = time.Now()
		}
		if d.Modes.PushMaintenance() || d.Away() || !d.next(ctx) {
			lifecycle.Sleep(ctx, drainPause)
		}
	}
}

// next takes one step, and reports whether the next one can follow at once.
func (d *drain) next(stop context.Context) bool {
	if d.head == nil {
		if d.head = d.files.Head(); d.head == nil {
			return false
		}
		d.at, d.known, d.damaged = 0, false, d.head.Damaged
	}
	p := d.period.Load()
	ctx, cancel := context.WithCancelCause(p.ctx)
	defer cancel(nil)
	defer context.AfterFunc(stop, func() { cancel(pgdb.ErrAbandoned) })()
	d.mu.Lock()
	d.roundFrom = time.Now()
	d.mu.Unlock()

	err := d.step(ctx)

	d.mu.Lock()
	d.roundFrom, d.stalled = time.Time{}, err != nil && ctx.Err() == nil
	d.signal()
	d.mu.Unlock()
	d.keyMissing.Store(errors.Is(err, envelope.ErrUnknownKey))
	if err == nil {
		return true
	}
	d.known = false
	switch {
	case ctx.Err() != nil:
	case provesOutage(err):
		d.beginOutage(ctx, p, err)
	default:
		d.failures.Do(func() {
			d.Logger.ErrorContext(ctx, "spool: the drain failed and will try again", slog.String(logging.KeyFile, d.head.Path), logging.Err(err))
		})
	}
	return false
}

// step drains one round of the head, or removes the head if it has none left.
func (d *drain) step(ctx context.Context) error {
	// A file without records may come from a newer version, so its position must stay as it is.
	if d.at == d.head.Size && d.known || d.head.Damaged == d.head.Size {
		return d.remove(ctx)
	}
	release, err := d.AdmitMaintenance(ctx)
	if err != nil {
		return err
	}
	defer release()
	// What one server has stored says nothing about the next.
	ctx = pgdb.UnchangedSince(ctx, time.Now())
	if err := d.checkCell(ctx); err != nil {
		return err
	}
	if !d.known {
		err = d.locate(ctx)
	} else {
		err = d.drainRound(ctx)
	}
	if errors.Is(err, fs.ErrNotExist) && d.head.Gone() {
		d.Logger.ErrorContext(ctx, "spool: a file was removed before it was drained", slog.String(logging.KeyFile, d.head.Path))
		return d.remove(ctx)
	}
	return err
}

// locate continues at the position that the database has.
func (d *drain) locate(ctx context.Context) error {
	at, err := d.database().SpoolPosition(ctx, d.head.ID)
	if err != nil {
		return err
	}
	if err := d.files.Seek(d.head, at); err != nil {
		return err
	}
	if r := d.unconfirmed; r != nil && r.File == d.head.ID && r.To == at {
		d.announce(r)
	}
	d.at, d.known, d.unconfirmed = min(at, d.head.Size), true, nil
	if time.Since(d.purged) < purgeInterval {
		return nil
	}
	d.purged = time.Now()
	return d.database().PurgeSpool(ctx)
}

// remove deletes the drained head, or keeps it if parts of it could not be read.
func (d *drain) remove(ctx context.Context) error {
	if err := d.files.Remove(d.head, d.damaged > 0); err != nil {
		return err
	}
	if d.damaged > 0 {
		d.Logger.ErrorContext(ctx, "spool: a torn or damaged file was moved to the folder failed, after its intact messages were stored",
			slog.String(logging.KeyFile, d.head.Path), slog.Int64(logging.KeyBytes, d.damaged))
	}
	d.head = nil
	return nil
}

func (d *drain) drainRound(ctx context.Context) error {
	if ok, err := d.checkTenants(ctx); !ok {
		return err
	}
	memory := d.Pops.Decoding.Reservation()
	defer memory.Release()
	r, err := d.read(ctx, &memory)
	if err != nil {
		return err
	}
	d.grant(r.count)
	if err = r.unreadable; err == nil {
		err = d.store(ctx, r)
	}
	switch {
	case err == nil:
		d.limit = min(2*d.limit, roundMessages)
	case sqlcall.Suspended(err): // the next round sets the messages aside
		return nil
	case !rejects(err) || r.count == 0:
		return err
	case r.count > 1:
		d.limit = r.count / 2
		return nil
	default:
		if err := d.reject(ctx, r, err); err != nil {
			return err
		}
	}
	d.announce(r)
	d.at, d.damaged = r.To, max(d.damaged, r.damaged)
	d.files.Advance(d.head, r.To, r.count, r.last.At)
	return nil
}

// grant lets pushes spool half as many messages as a round drains, and none during the last round.
func (d *drain) grant(messages int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.files.Pending() <= int64(messages) {
		d.credit = 0
		return
	}
	d.credit = min(d.credit, 0) + messages/2
	d.signal()
}

// rejects reports whether an error will recur for as long as a round contains the same messages.
func rejects(err error) bool {
	return errors.Is(err, disk.ErrUnreadable) || errors.Is(err, errPack) || errors.Is(err, produce.ErrUndecided) ||
		sqlcall.Classify(err) == sqlcall.Permanent && !sqlcall.Unreadable(err)
}

// reject moves the only message of a round to the folder failed.
func (d *drain) reject(ctx context.Context, r *round, cause error) error {
	path, err := d.files.Reject(d.head, &r.last)
	if err != nil {
		return err
	}
	attrs := []any{slog.String(logging.KeyFile, path), logging.Err(cause)}
	for _, b := range r.writes {
		attrs = append(attrs, slog.String(logging.KeyTenant, b.to.Tenant.String()), slog.String(logging.KeyQueue, b.to.Queue), slog.String(logging.KeyPartition, b.to.Partition))
	}
	d.Logger.ErrorContext(ctx, "spool: a message cannot be stored and was moved to the folder failed", attrs...)
	r.writes, r.duplicates = nil, 0
	if _, err := d.Store.DrainSpool(ctx, r.SpoolRange, nil, store.WaitForLocks); err != nil {
		return err
	}
	d.metrics.rejected.Add(1)
	return nil
}

// announce wakes the consumers of a committed round and counts its messages.
func (d *drain) announce(r *round) {
	for _, b := range r.writes {
		if n := len(b.frames) + b.found; n > 0 {
			d.Announcer.Pushed(b.to.Tenant, b.to.Queue, b.to.Partition, n)
			d.Counters.Add(collector.Queue(b.to.Tenant, b.to.Queue), &collector.Counts{PushMessages: int64(n)})
			d.metrics.stored.Add(int64(n))
		}
	}
	d.metrics.erased.Add(int64(r.erased))
	d.metrics.duplicate.Add(int64(r.duplicates))
}
