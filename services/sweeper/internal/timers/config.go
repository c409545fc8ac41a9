package timers

import (
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/queenmq/queen/services/internal/config"
	"github.com/queenmq/queen/services/sweeper/internal/kv"
)

const (
	// emptyClaimMin and emptyClaimMax bound the random sleep after a claim that returned nothing although timers were
	// due. Another sweeper has them, and the two must not move in step.
	emptyClaimMin, emptyClaimMax = 25 * time.Millisecond, 200 * time.Millisecond
	// dueCap limits the due timers that a probe counts, so that it stays cheap during a backlog.
	dueCap = 2000
	// timersPerTenant limits the timers of one tenant that a claim takes from one shard, so that a large claim serves
	// other tenants too. It has an effect only below a shard's share of a claim, which is 1/64 of a claim of more than 512.
	timersPerTenant = 50
)

// Config holds the variables of the loop. A number below its lower bound is raised,
// because a sleep of 0 would be a busy loop that holds a connection.
type Config struct {
	// MinSleep is the sleep between passes while there is work.
	MinSleep time.Duration `envconfig:"QUEEN_SWEEPER_MIN_SLEEP_MS" default:"5" between:"1,86_400_000" floor:"1"`
	// MaxSleep is the longest time between probes, even when idle. It bounds how late a timer fires
	// when its hint is lost.
	MaxSleep time.Duration `envconfig:"QUEEN_SWEEPER_MAX_SLEEP_MS" default:"1000" between:"1,86_400_000" floor:"1"`
	// After both tables have been empty for IdleAfterPasses passes, the prune and rollup intervals
	// keep doubling, up to IdleMaxSleep.
	IdleMaxSleep    time.Duration `envconfig:"QUEEN_SWEEPER_IDLE_MAX_SLEEP_MS" default:"30000" between:"1,86_400_000" floor:"1"`
	IdleAfterPasses int           `envconfig:"QUEEN_SWEEPER_IDLE_AFTER_CYCLES" default:"5" between:"1,100_000" floor:"1"`
	// Lease is how long a claimed timer belongs to this sweeper. A drain stops claiming after half
	// of it. The lower bound leaves enough time to fire a claim.
	Lease time.Duration `envconfig:"QUEEN_SWEEPER_LEASE_MS" default:"30000" between:"100,86_400_000" floor:"100"`
	// ClaimBatch and PassMaxRows limit the timers per claim and per pass.
	ClaimBatch  int `envconfig:"QUEEN_SWEEPER_CLAIM_BATCH" default:"200" between:"1,100_000" floor:"1"`
	PassMaxRows int `envconfig:"QUEEN_SWEEPER_CYCLE_MAX_ROWS" default:"5000" between:"1,100_000" floor:"1"`
	// MaxFireBytes bounds the frames of one fire, which is one transaction. A larger timer is fired
	// alone. The upper bound, 256 MiB, is well below PostgreSQL's limit on the size of a value.
	MaxFireBytes int64 `envconfig:"QUEEN_SWEEPER_MAX_FIRE_BYTES" default:"8388608" between:"1,268_435_456" floor:"1"`
	// Parallelism is the number of concurrent fires. Each uses a connection and locks its partitions
	// against pushes.
	Parallelism int `envconfig:"QUEEN_SWEEPER_PARALLELISM" default:"1" between:"1,16" floor:"1"`
	// MaxAttempts is the number of permanent failures after which a timer is dead-lettered.
	MaxAttempts int `envconfig:"QUEEN_SWEEPER_MAX_ATTEMPTS" default:"5" between:"1,1000" floor:"1"`
	// BackoffMin and BackoffMax bound the backoff after a permanent failure. TransientBackoff is
	// the backoff after a failure that the timer did not cause.
	BackoffMin       time.Duration `envconfig:"QUEEN_SWEEPER_BACKOFF_MIN_MS" default:"1000" between:"1,86_400_000" floor:"1"`
	BackoffMax       time.Duration `envconfig:"QUEEN_SWEEPER_BACKOFF_MAX_MS" default:"60000" between:"1,86_400_000" floor:"1"`
	TransientBackoff time.Duration `envconfig:"QUEEN_SWEEPER_TRANSIENT_BACKOFF_MS" default:"1000" between:"1,86_400_000" floor:"1"`

	kv.Config
}

// Validate checks that no minimum exceeds its maximum.
func (c Config) Validate() error {
	return errors.Join(
		atMost("QUEEN_SWEEPER_MIN_SLEEP_MS", c.MinSleep, "QUEEN_SWEEPER_MAX_SLEEP_MS", c.MaxSleep),
		atMost("QUEEN_SWEEPER_MAX_SLEEP_MS", c.MaxSleep, "QUEEN_SWEEPER_IDLE_MAX_SLEEP_MS", c.IdleMaxSleep),
		atMost("QUEEN_SWEEPER_BACKOFF_MIN_MS", c.BackoffMin, "QUEEN_SWEEPER_BACKOFF_MAX_MS", c.BackoffMax),
	)
}

// atMost checks a duration against that of another variable.
func atMost(name string, value time.Duration, other string, limit time.Duration) error {
	if value <= limit {
		return nil
	}
	return &config.ValueError{
		Name: name, Value: strconv.FormatInt(value.Milliseconds(), 10),
		Allowed: fmt.Sprintf("at most %s (%d)", other, limit.Milliseconds()),
	}
}
