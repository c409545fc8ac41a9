package admin

import (
	"context"
	"encoding/json"
	"math"

	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

const (
	minRate  = 0.00001157 // one a day, as it is usually written
	maxRate  = 1_000_000
	maxBurst = 1_000_000
	// maxRunning bounds the leases that a claim has to count.
	maxRunning = 10_000
)

// Limits are the limits of a group in a queue. The zero value has none.
type Limits struct {
	group, partition, share limit
	running, shareRunning   int
}

// limit has no effect if its rate is 0.
type limit struct {
	rate  float64
	burst int
}

// limitNames is strict, because a misspelled limit would not hold. A response can be sent back.
var limitNames = wire.NewNames("ratePerSecond", "burst", "partitionRatePerSecond", "partitionBurst",
	"maxRunning", "shareMaxRunning", "shareRatePerSecond", "shareBurst").
	Ignoring("success", "consumerGroup", "queueName", "changed", "hotlistRepaired", "warning").
	Mistake("rate", "ratePerSecond").Mistake("rateLimit", "ratePerSecond").Mistake("partitionRate", "partitionRatePerSecond").
	Mistake("shareRate", "shareRatePerSecond").Mistake("concurrency", "maxRunning").Mistake("maxConcurrency", "maxRunning").
	Strict()

// ReadLimits reads the body of a request that sets limits.
func ReadLimits(body []byte) (Limits, error) {
	f := wire.ReadObject(body, limitNames)
	l := Limits{
		group: readLimit(f, "ratePerSecond", "burst"), partition: readLimit(f, "partitionRatePerSecond", "partitionBurst"),
		share:   readLimit(f, "shareRatePerSecond", "shareBurst"),
		running: f.Int("maxRunning", 0, 1, maxRunning), shareRunning: f.Int("shareMaxRunning", 0, 1, maxRunning),
	}
	if l == (Limits{}) {
		f.Reject("ratePerSecond", "is required, unless there is a `partitionRatePerSecond`, `shareRatePerSecond`, `maxRunning` or `shareMaxRunning`; "+
			"DELETE removes the limits")
	}
	return l, f.Err()
}

func readLimit(f *wire.Fields, rate, burst string) (l limit) {
	if l.rate = entry.Number(f, rate, 0, minRate, maxRate); l.rate > 0 {
		l.burst = f.Int(burst, max(int(math.Floor(l.rate)), 1), 1, maxBurst)
	} else if f.Given(burst) {
		f.Reject(burst, "needs a `%s`", rate)
	}
	return l
}

// Limits returns the limits of a group.
func (s *Service) Limits(ctx context.Context, call *entry.Call, scope Scope) (json.RawMessage, error) {
	at, err := enterGroup(call, entry.Read, scope)
	if err != nil {
		return nil, err
	}
	return s.deps.Slots.Read(ctx, "read of limits", entry.ErrNotFound, func(ctx context.Context) (json.RawMessage, error) {
		return sqlcall.For(s.deps.DB, at.Tenant).JSON(ctx, "read limits", `SELECT queen.log_limits_v1($1, $2, $3)`, at.Tenant, at.Queue, at.Group)
	})
}

// SetLimits replaces the limits of a group. It creates a queue that does not exist.
func (s *Service) SetLimits(ctx context.Context, call *entry.Call, scope Scope, l Limits) (Changed, error) {
	at, err := enterGroup(call, entry.ControlGroup, scope)
	switch {
	case err != nil:
		return Changed{}, err
	case at.Group == store.SQSGroup:
		return Changed{}, wire.Invalid("consumerGroup: " + store.SQSGroup + " cannot have limits, which apply to pops and webhooks but not to the SQS API")
	}
	doc, err := entry.InSlot(ctx, s.deps.Slots, "change of limits", func(ctx context.Context) (json.RawMessage, error) {
		return sqlcall.For(s.deps.DB, at.Tenant).Confirmed().JSON(ctx, "set limits",
			`SELECT queen.log_set_limits_v1($1, $2, $3, NULLIF($4::float8, 0), NULLIF($5, 0), NULLIF($6::float8, 0), NULLIF($7, 0),
				NULLIF($8, 0), NULLIF($9, 0), NULLIF($10::float8, 0), NULLIF($11, 0))`,
			at.Tenant, at.Queue, at.Group, l.group.rate, l.group.burst, l.partition.rate, l.partition.burst, l.running, l.shareRunning, l.share.rate, l.share.burst)
	})
	if err != nil {
		return Changed{}, err
	}
	// Every worker may set the limits at its start, and an announcement rescans the queue.
	var result struct{ Success, Changed bool }
	if json.Unmarshal(doc, &result) == nil && result.Success && !result.Changed {
		return Changed{Result: doc}, nil
	}
	return s.announce(ctx, at, doc)
}
