package produce

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/envelope"
	"github.com/queenmq/queen/pkg/pgdb"
	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/queues"
	"github.com/queenmq/queen/services/internal/sqlcall"
)

// MaxStagedBytes is the largest payload that sweepers move from the staging table.
const MaxStagedBytes = 16 << 20

// heldDelayText is the error text of a delayed item during push maintenance.
const heldDelayText = "push maintenance is on and the disk spool takes no delayed item: it was not stored"

// Delay says when one item of a push is due.
type Delay struct {
	Item  int           // the position in the request
	After time.Duration // counts by the database's clock
	At    time.Time     // used if After is 0
}

// Push is the body of a push.
type Push struct {
	Items  []wire.PushItem
	Delays []Delay
}

// ReadPush is wire.ReadPush for a push that may delay items.
func ReadPush(body []byte) (push Push, warnings wire.Warnings, err error) {
	push.Items, warnings, err = wire.ReadPush(body)
	delayed, ok := errors.AsType[interface {
		error
		EachDelay(visit func(item int, after time.Duration, at time.Time))
	}](err)
	if !ok {
		return push, warnings, err
	}
	delayed.EachDelay(func(item int, after time.Duration, at time.Time) {
		push.Delays = append(push.Delays, Delay{item, after, at})
	})
	return push, warnings, nil
}

// Stager stores delayed items in the staging table of queen.send, from where a sweeper moves them when they are due.
type Stager struct {
	DB       *pgdb.DB
	Settings *queues.Settings
	Held     func() bool // reports whether push maintenance is on
}

// checkDelayed rejects a request with a delayed item that no sweeper could move.
func checkDelayed(items []wire.PushItem, delays []Delay) error {
	for _, d := range delays {
		if n := len(items[d.Item].Payload); n > MaxStagedBytes {
			return &wire.Refusal{Code: wire.CodePayloadTooLarge, Detail: fmt.Sprintf(
				"items[%d]: the payload has %d bytes, and a delayed item may have %d; nothing was stored", d.Item, n, MaxStagedBytes)}
		}
	}
	return nil
}

// stage stores the delayed items in one transaction, gives them their results, and returns the database's
// error. Like every push, it is not interrupted by a client that disconnects.
func (r *pushRequest) stage(ctx context.Context, deadline time.Time) error {
	if r.Stager.Held() {
		r.outage = true
		for _, d := range r.delays {
			r.results[d.Item].Status, r.results[d.Item].Error = wire.StatusFailed, heldDelayText
		}
		return nil
	}
	err := dbcall.Retry(context.WithoutCancel(ctx), deadline, func(ctx context.Context) error {
		err := r.submitDelayed(ctx, false)
		if store.MustEncrypt(err) {
			err = r.submitDelayed(ctx, true)
		}
		return err
	})
	outcome := Message{Outcome: Queued}
	if err != nil {
		outcome = Message{Outcome: Failed, Err: err}
	}
	for _, d := range r.delays {
		r.record(&r.results[d.Item], &outcome)
	}
	return err
}

// submitDelayed makes one attempt. exact is as for queues.Settings.Key.
func (r *pushRequest) submitDelayed(ctx context.Context, exact bool) error {
	var (
		ids                      []uuid.UUID
		names, partitions, txns  []string
		payloads, messageHeaders [][]byte
		sealed                   []bool
		millis                   []int64
		times                    []time.Time
	)
	keys := map[string]*envelope.Key{}
	for _, d := range r.delays {
		item := &r.items[d.Item]
		key, known := keys[item.Queue]
		if !known {
			key = r.Stager.Settings.Key(ctx, r.tenant, item.Queue, exact)
			keys[item.Queue] = key
		}
		payload := item.Payload
		if key != nil {
			payload = key.Seal(nil, payload)
		}
		ids, names = append(ids, r.results[d.Item].MessageID), append(names, item.Queue)
		partitions, txns = append(partitions, item.Partition), append(txns, item.TransactionID)
		payloads, messageHeaders, sealed = append(payloads, payload), append(messageHeaders, item.Headers), append(sealed, key != nil)
		millis, times = append(millis, d.After.Milliseconds()), append(times, d.At)
	}
	return sqlcall.For(r.Stager.DB, r.tenant).Row(ctx, "delay messages",
		`SELECT queen.log_push_delayed_v1($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11)`,
		[]any{r.tenant, r.sub, ids, names, partitions, txns, payloads, sealed, messageHeaders, millis, times}, nil)
}
