package staging

import (
	"context"
	"log/slog"
	"time"

	"github.com/queenmq/queen/pkg/logging"
	"github.com/queenmq/queen/pkg/store"
)

// searchTime is the time after which a move stops looking for further bad rows in a partition, so
// that a partition with thousands of them does not delay the others.
const searchTime = 100 * time.Millisecond

// storeAlone stores a part in transactions of its own, which wait for the partition's lock. After a
// permanent error it tries half as many rows, and a single row that fails becomes a dead letter.
func (v *move) storeAlone(ctx context.Context, p *part) error {
	for began := time.Now(); len(p.rows) > 0; {
		err := v.pack(ctx, p)
		if err == nil {
			var results []store.PushVerdict
			if results, err = v.call(ctx, []*part{p}, !v.timedOut); err == nil {
				v.settle(ctx, p, results[0])
				switch results[0].Status {
				case store.PushBusy:
					v.hold(p)
					return nil
				case store.PushStale:
					return nil
				}
				continue
			}
			if unreachable(err) || store.Classify(err) != store.Permanent {
				return v.postpone(ctx, p, err)
			}
		}
		if p.take > 1 {
			p.take /= 2
			continue
		}
		stored, err := v.deadLetter(ctx, p, err)
		if err != nil {
			return v.postpone(ctx, p, err)
		}
		if !stored || len(p.rows) > 0 && time.Since(began) > searchTime {
			v.hold(p)
			return nil
		}
	}
	return nil
}

// postpone holds a part after an error that is not the fault of a row.
func (v *move) postpone(ctx context.Context, p *part, err error) error {
	switch {
	case unreachable(err):
		return err
	case store.Locked(err):
		v.timedOut = true
	default:
		v.failed(ctx, err, p.logAttrs()...)
	}
	v.hold(p)
	return nil
}

// deadLetter turns the first row of a part into a dead letter, which is encrypted if the message would
// have been. It returns false if another session has the row.
func (v *move) deadLetter(ctx context.Context, p *part, cause error) (bool, error) {
	r := p.rows[0]
	payload, keyID := r.Payload, r.KeyID // an envelope is kept as it is
	if key := v.key(p, r); key != nil && keyID == "" {
		payload, keyID = key.Seal(nil, payload), key.ID()
	}
	stored, err := v.Store.StagedDeadLetter(ctx, r.StagedRef, payload, keyID, cause.Error())
	if err != nil || !stored {
		return false, err
	}
	v.metrics.deadLettered.Add(ctx, 1)
	v.report.DeadLettered++
	if left, ok := v.speak(&v.deadLetterLog); ok {
		v.Log.LogAttrs(ctx, slog.LevelWarn, "staged message was dead-lettered", append(p.logAttrs(), slog.Int(logging.KeyNotLogged, left), logging.Err(cause))...)
	}
	v.advance(p)
	return true, nil
}
