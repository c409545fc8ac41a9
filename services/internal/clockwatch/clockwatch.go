// Package clockwatch repairs stored times after the database's clock was set back (invariant
// clock-set-back). Every broker and sweeper runs a Watch, and they need no coordination.
//
// Once a second a Watch repairs the small tables of consumer groups and reads the clock. It scans the large
// tables when it starts and when the clock has gone back. It also scans them now and then, because a row
// may have been locked, and a jump may fit between two readings.
package clockwatch

import (
	"context"
	"log/slog"
	"time"

	"github.com/queenmq/queen/services/internal/lifecycle"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/sqlcall"
)

const (
	tick = time.Second
	// stepRows limits the rows of a table that one transaction changes.
	stepRows = 5000
	// maxDrift is how much the database's clock may lose between two readings without causing a scan.
	maxDrift = 200 * time.Millisecond
	// While scans find nothing, the pause between them doubles, up to pauseFactor times the duration of
	// a scan and up to maxPause.
	pauseFactor = 500
	maxPause    = 10 * time.Minute
)

// Store is the part of the store that a Watch needs.
type Store interface {
	RepairGroupTimes(ctx context.Context, limit int) (rows int, now time.Time, err error)
	RepairDeadlines(ctx context.Context, limit int, witness time.Time) (rows int, err error)
}

// Watch repairs stored times. It is not safe for concurrent use.
type Watch struct {
	Store Store
	Log   *slog.Logger
	// Witness lets this machine's clock confirm that timers and dead letters were written at a wrong time.
	Witness bool

	database time.Time // the last reading of the database's clock
	readAt   time.Time // when it arrived
	scanAt   time.Time // when the next scan is due
	pause    time.Duration
	quiet    logging.Quiet
}

// Component returns the component that calls Check once a second.
func (w *Watch) Component() lifecycle.Component {
	return lifecycle.Component{Name: "database clock", Run: func(ctx context.Context) error {
		for running := true; running; running = lifecycle.Sleep(ctx, tick) {
			err := w.Check(ctx)
			if err == nil || ctx.Err() != nil || sqlcall.Classify(err) == sqlcall.Transient { // others report an outage
				continue
			}
			if left, ok := w.quiet.Speak(); ok {
				w.Log.WarnContext(ctx, "stored times could not be compared with the database's clock", logging.Err(err), slog.Int(logging.KeyNotLogged, left))
			}
		}
		return nil
	}}
}

// Check runs the repairs that are due. The first call runs all of them.
func (w *Watch) Check(ctx context.Context) error {
	asked := time.Now()
	rows, now, err := w.Store.RepairGroupTimes(ctx, stepRows)
	if err != nil {
		return err
	}
	setBack := !w.readAt.IsZero() && now.Sub(w.database) < asked.Sub(w.readAt)-maxDrift
	w.database, w.readAt = now, time.Now()
	if setBack || rows > 0 {
		w.scanAt, w.pause = time.Time{}, 0
	}
	if !time.Now().Before(w.scanAt) {
		var more int
		more, err = w.scan(ctx)
		rows += more
	}
	if setBack || rows > 0 {
		w.Log.WarnContext(ctx, "the database's clock was set back; stored times that were ahead of it are repaired", slog.Int(logging.KeyRows, rows))
	}
	return err
}

// scan repairs the large tables and decides when to do so again.
func (w *Watch) scan(ctx context.Context) (total int, err error) {
	for rows := stepRows; rows >= stepRows && err == nil; total += rows {
		began := time.Now()
		var witness time.Time
		if w.Witness {
			witness = began
		}
		if rows, err = w.Store.RepairDeadlines(ctx, stepRows, witness); rows > 0 {
			w.pause = 0
		}
		w.pause = min(max(2*w.pause, tick), pauseFactor*time.Since(began), maxPause)
	}
	w.scanAt = time.Now().Add(w.pause)
	return total, err
}
