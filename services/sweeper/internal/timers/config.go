package timers

import (
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/queenmq/queen/pkg/config"
)

// These are the lower bounds of the settings. Smaller values are raised to them, because a sleep of
// 0 would be a busy loop that holds a connection.
const (
	SleepFloor = time.Millisecond
	UsageFloor = time.Second
	// LeaseFloor leaves enough time to fire a claim.
	LeaseFloor = 100 * time.Millisecond
	countFloor = 1
)

// These are the upper bounds of the settings.
const (
	waitMax = 24 * time.Hour
	// ParallelismMax bounds the concurrent fires. Each uses a connection and locks its partitions
	// against pushes.
	ParallelismMax = 16
	rowsMax        = 100_000
	attemptsMax    = 1000
	// fireBytesMax is well below PostgreSQL's limit on the size of a value.
	fireBytesMax = 256 << 20
)

// Config tunes the cycle. The tags are read by pkg/config.
type Config struct {
	// MinSleep is the sleep between cycles while there is work.
	MinSleep time.Duration `envconfig:"QUEEN_SWEEPER_MIN_SLEEP_MS" default:"5"`
	// MaxSleep is the longest time between probes, even when idle. It bounds how late a timer fires
	// when its hint is lost.
	MaxSleep time.Duration `envconfig:"QUEEN_SWEEPER_MAX_SLEEP_MS" default:"1000"`
	// After both tables have been empty for IdleAfterCycles cycles, the prune and rollup intervals
	// keep doubling, up to IdleMaxSleep.
	IdleMaxSleep    time.Duration `envconfig:"QUEEN_SWEEPER_IDLE_MAX_SLEEP_MS" default:"30000"`
	IdleAfterCycles int           `envconfig:"QUEEN_SWEEPER_IDLE_AFTER_CYCLES" default:"5"`
	// EmptyClaimMin and EmptyClaimMax bound the random sleep after a claim that returned nothing
	// although timers were due, which means that another sweeper has them.
	EmptyClaimMin time.Duration `envconfig:"QUEEN_SWEEPER_EMPTY_CLAIM_MIN_MS" default:"25"`
	EmptyClaimMax time.Duration `envconfig:"QUEEN_SWEEPER_EMPTY_CLAIM_MAX_MS" default:"200"`
	// Lease is how long a claimed timer belongs to this sweeper. A drain stops claiming after half
	// of it.
	Lease time.Duration `envconfig:"QUEEN_SWEEPER_LEASE_MS" default:"30000"`
	// ClaimBatch and CycleMaxRows limit the timers per claim and per cycle. DueCap limits the due
	// timers that a probe counts.
	ClaimBatch   int `envconfig:"QUEEN_SWEEPER_CLAIM_BATCH" default:"200"`
	CycleMaxRows int `envconfig:"QUEEN_SWEEPER_CYCLE_MAX_ROWS" default:"5000"`
	DueCap       int `envconfig:"QUEEN_SWEEPER_DUE_CAP" default:"2000"`
	// MaxFireBytes bounds the frames of one fire, which is one transaction. A larger timer is fired
	// alone.
	MaxFireBytes int64 `envconfig:"QUEEN_SWEEPER_MAX_FIRE_BYTES" default:"8388608"`
	// Parallelism is the number of concurrent fires.
	Parallelism int `envconfig:"QUEEN_SWEEPER_PARALLELISM" default:"1"`
	// MaxAttempts is the number of permanent failures after which a timer is dead-lettered.
	MaxAttempts int `envconfig:"QUEEN_SWEEPER_MAX_ATTEMPTS" default:"5"`
	// BackoffMin and BackoffMax bound the backoff after a permanent failure. TransientBackoff is
	// the backoff after a failure that the timer did not cause.
	BackoffMin       time.Duration `envconfig:"QUEEN_SWEEPER_BACKOFF_MIN_MS" default:"1000"`
	BackoffMax       time.Duration `envconfig:"QUEEN_SWEEPER_BACKOFF_MAX_MS" default:"60000"`
	TransientBackoff time.Duration `envconfig:"QUEEN_SWEEPER_TRANSIENT_BACKOFF_MS" default:"1000"`
	// IsolateOnPermanent retries a permanently failed fire in smaller parts, so that only the
	// faulty timers use up an attempt.
	IsolateOnPermanent bool `envconfig:"QUEEN_SWEEPER_ISOLATE_ON_PERMANENT" default:"true"`
	// FireRatePerTenant limits the timers of one tenant that a claim takes from one shard. It has
	// an effect only if it is below a shard's share of a claim, which is 8, or 1/64 of a claim of
	// more than 512.
	FireRatePerTenant int `envconfig:"QUEEN_SWEEPER_FIRE_RATE_PER_TENANT" default:"50"`
	// ExpireEvery is the interval between prunes of expired keys, and ExpireBatch is the number of
	// rows per call. UsageEvery is the interval between measurements of tenant usage.
	ExpireEvery time.Duration `envconfig:"QUEEN_KV_EXPIRE_EVERY_MS" default:"1000"`
	ExpireBatch int           `envconfig:"QUEEN_KV_EXPIRE_BATCH" default:"1000"`
	UsageEvery  time.Duration `envconfig:"QUEEN_KV_USAGE_EVERY_MS" default:"300000"`
}

// Defaults returns the configuration that applies when no variable is set.
func Defaults() Config {
	return Config{
		MinSleep: 5 * time.Millisecond, MaxSleep: time.Second, IdleMaxSleep: 30 * time.Second, IdleAfterCycles: 5,
		EmptyClaimMin: 25 * time.Millisecond, EmptyClaimMax: 200 * time.Millisecond, Lease: 30 * time.Second,
		ClaimBatch: 200, CycleMaxRows: 5000, DueCap: 2000, MaxFireBytes: 8 << 20, Parallelism: 1, MaxAttempts: 5,
		BackoffMin: time.Second, BackoffMax: time.Minute, TransientBackoff: time.Second, IsolateOnPermanent: true,
		FireRatePerTenant: 50, ExpireEvery: time.Second, ExpireBatch: 1000, UsageEvery: 5 * time.Minute,
	}
}

// Validate checks the upper bounds, and that no minimum exceeds its maximum. Values below a lower
// bound are not errors, because they are raised to it.
func (c Config) Validate() error {
	c = c.Raised()
	return errors.Join(
		config.MillisBetween("QUEEN_SWEEPER_MIN_SLEEP_MS", c.MinSleep, SleepFloor, waitMax),
		config.MillisBetween("QUEEN_SWEEPER_MAX_SLEEP_MS", c.MaxSleep, SleepFloor, waitMax),
		config.MillisBetween("QUEEN_SWEEPER_IDLE_MAX_SLEEP_MS", c.IdleMaxSleep, SleepFloor, waitMax),
		config.Between("QUEEN_SWEEPER_IDLE_AFTER_CYCLES", c.IdleAfterCycles, countFloor, rowsMax),
		config.MillisBetween("QUEEN_SWEEPER_EMPTY_CLAIM_MIN_MS", c.EmptyClaimMin, SleepFloor, waitMax),
		config.MillisBetween("QUEEN_SWEEPER_EMPTY_CLAIM_MAX_MS", c.EmptyClaimMax, SleepFloor, waitMax),
		config.MillisBetween("QUEEN_SWEEPER_LEASE_MS", c.Lease, LeaseFloor, waitMax),
		config.Between("QUEEN_SWEEPER_CLAIM_BATCH", c.ClaimBatch, countFloor, rowsMax),
		config.Between("QUEEN_SWEEPER_CYCLE_MAX_ROWS", c.CycleMaxRows, countFloor, rowsMax),
		config.Between("QUEEN_SWEEPER_DUE_CAP", c.DueCap, countFloor, rowsMax),
		config.Between("QUEEN_SWEEPER_MAX_FIRE_BYTES", c.MaxFireBytes, countFloor, fireBytesMax),
		config.Between("QUEEN_SWEEPER_PARALLELISM", c.Parallelism, countFloor, ParallelismMax),
		config.Between("QUEEN_SWEEPER_MAX_ATTEMPTS", c.MaxAttempts, countFloor, attemptsMax),
		config.MillisBetween("QUEEN_SWEEPER_BACKOFF_MIN_MS", c.BackoffMin, SleepFloor, waitMax),
		config.MillisBetween("QUEEN_SWEEPER_BACKOFF_MAX_MS", c.BackoffMax, SleepFloor, waitMax),
		config.MillisBetween("QUEEN_SWEEPER_TRANSIENT_BACKOFF_MS", c.TransientBackoff, SleepFloor, waitMax),
		config.Between("QUEEN_SWEEPER_FIRE_RATE_PER_TENANT", c.FireRatePerTenant, countFloor, rowsMax),
		config.MillisBetween("QUEEN_KV_EXPIRE_EVERY_MS", c.ExpireEvery, SleepFloor, waitMax),
		config.Between("QUEEN_KV_EXPIRE_BATCH", c.ExpireBatch, countFloor, rowsMax),
		config.MillisBetween("QUEEN_KV_USAGE_EVERY_MS", c.UsageEvery, UsageFloor, waitMax),
		c.validateRanges(),
	)
}

// validateRanges checks that no minimum exceeds its maximum.
func (c Config) validateRanges() error {
	return errors.Join(
		atMost("QUEEN_SWEEPER_MIN_SLEEP_MS", c.MinSleep, "QUEEN_SWEEPER_MAX_SLEEP_MS", c.MaxSleep),
		atMost("QUEEN_SWEEPER_MAX_SLEEP_MS", c.MaxSleep, "QUEEN_SWEEPER_IDLE_MAX_SLEEP_MS", c.IdleMaxSleep),
		atMost("QUEEN_SWEEPER_EMPTY_CLAIM_MIN_MS", c.EmptyClaimMin, "QUEEN_SWEEPER_EMPTY_CLAIM_MAX_MS", c.EmptyClaimMax),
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

// Raise raises each value that is below its lower bound to that bound.
func (c *Config) Raise(f *config.Floors) {
	f.Wait("QUEEN_SWEEPER_MIN_SLEEP_MS", &c.MinSleep, SleepFloor)
	f.Wait("QUEEN_SWEEPER_MAX_SLEEP_MS", &c.MaxSleep, SleepFloor)
	f.Wait("QUEEN_SWEEPER_IDLE_MAX_SLEEP_MS", &c.IdleMaxSleep, SleepFloor)
	f.Count("QUEEN_SWEEPER_IDLE_AFTER_CYCLES", &c.IdleAfterCycles, countFloor)
	f.Wait("QUEEN_SWEEPER_EMPTY_CLAIM_MIN_MS", &c.EmptyClaimMin, SleepFloor)
	f.Wait("QUEEN_SWEEPER_EMPTY_CLAIM_MAX_MS", &c.EmptyClaimMax, SleepFloor)
	f.Wait("QUEEN_SWEEPER_LEASE_MS", &c.Lease, LeaseFloor)
	f.Count("QUEEN_SWEEPER_CLAIM_BATCH", &c.ClaimBatch, countFloor)
	f.Count("QUEEN_SWEEPER_CYCLE_MAX_ROWS", &c.CycleMaxRows, countFloor)
	f.Count("QUEEN_SWEEPER_DUE_CAP", &c.DueCap, countFloor)
	f.Size("QUEEN_SWEEPER_MAX_FIRE_BYTES", &c.MaxFireBytes, countFloor)
	f.Count("QUEEN_SWEEPER_PARALLELISM", &c.Parallelism, countFloor)
	f.Count("QUEEN_SWEEPER_MAX_ATTEMPTS", &c.MaxAttempts, countFloor)
	f.Wait("QUEEN_SWEEPER_BACKOFF_MIN_MS", &c.BackoffMin, SleepFloor)
	f.Wait("QUEEN_SWEEPER_BACKOFF_MAX_MS", &c.BackoffMax, SleepFloor)
	f.Wait("QUEEN_SWEEPER_TRANSIENT_BACKOFF_MS", &c.TransientBackoff, SleepFloor)
	f.Count("QUEEN_SWEEPER_FIRE_RATE_PER_TENANT", &c.FireRatePerTenant, countFloor)
	f.Wait("QUEEN_KV_EXPIRE_EVERY_MS", &c.ExpireEvery, SleepFloor)
	f.Count("QUEEN_KV_EXPIRE_BATCH", &c.ExpireBatch, countFloor)
	f.Wait("QUEEN_KV_USAGE_EVERY_MS", &c.UsageEvery, UsageFloor)
}

// Raised returns a copy of the configuration with Raise applied.
func (c Config) Raised() Config {
	c.Raise(new(config.Floors))
	return c
}
