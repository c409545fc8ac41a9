package config

import (
	"errors"
	"os"
	"strconv"
	"strings"
	"time"

	env "github.com/queenmq/queen/pkg/config"
)

// KV holds the limits on keys, some of which also apply to timers. The database enforces its own
// limits on one call, so those values are clamped to its range.
type KV struct {
	MaxValueBytes  int `envconfig:"QUEEN_KV_MAX_VALUE_BYTES" default:"65536"`
	MaxKeyBytes    int `envconfig:"QUEEN_KV_MAX_KEY_BYTES" default:"512"`
	MaxOpsPerCall  int `envconfig:"QUEEN_KV_MAX_OPS_PER_CALL" default:"256"`
	MaxKeysPerCall int `envconfig:"QUEEN_KV_MAX_KEYS_PER_CALL" default:"1024"`
	// MaxReadBytes is accepted for compatibility and ignored. The limit is fixed at 4 MiB per call.
	MaxReadBytes int `envconfig:"QUEEN_KV_MAX_READ_BYTES" default:"4194304"`
	// PrefixLimit is the largest page of a prefix listing.
	PrefixLimit int `envconfig:"QUEEN_KV_PREFIX_LIMIT" default:"1000"`

	// PoolSize is the number of connections for keys and timers, on top of those of
	// DB_POOL_SIZE; 0 is a tenth of that, from 4 to 32.
	PoolSize int `envconfig:"QUEEN_KV_POOL_SIZE" default:"0"`
	// RequireGrant rejects tenants without a quota row. It defaults to on under tenancy.
	RequireGrant bool `envconfig:"QUEEN_KV_REQUIRE_GRANT" default:"false"`
	// ExemptDefault is set if RequireGrant is on only because of tenancy. The default tenant then
	// needs no quota row, so that switching tenancy on does not lock out existing clients.
	ExemptDefault bool

	// The rates are operations per second and tenant, and the bursts are how many may arrive at
	// once. A rate of 0 means no limit.
	ReadRate   int `envconfig:"QUEEN_KV_READ_RATE" default:"200"`
	ReadBurst  int `envconfig:"QUEEN_KV_READ_BURST" default:"400"`
	WriteRate  int `envconfig:"QUEEN_KV_WRITE_RATE" default:"100"`
	WriteBurst int `envconfig:"QUEEN_KV_WRITE_BURST" default:"200"`
	// BrokerRate bounds the operations of all tenants together; 0 sets no bound.
	BrokerRate int `envconfig:"QUEEN_KV_CELL_RATE" default:"2000"`
	// MaxTenants is how many tenants are remembered.
	MaxTenants int `envconfig:"QUEEN_KV_MAX_TENANTS" default:"10000"`

	// QuotaRefresh is how often quotas and usage are read.
	QuotaRefresh time.Duration `envconfig:"QUEEN_KV_QUOTA_REFRESH_MS" default:"30000"`
	// ReleasePercent is the share of a quota below which a blocked tenant may write again.
	ReleasePercent int `envconfig:"QUEEN_KV_QUOTA_RELEASE_PERCENT" default:"90"`
	// HotPercent is the share of a quota above which usage is read more often.
	HotPercent int `envconfig:"QUEEN_KV_QUOTA_HOT_PERCENT" default:"80"`
	// ShedAfter is how many calls in a row may fail to get a connection before writes are rejected.
	ShedAfter int `envconfig:"QUEEN_KV_STANDALONE_SHED_AFTER" default:"5"`
	// Concurrency limits the concurrent calls for single operations. Further operations wait and share
	// the next call. 0 means half of the connections, at most 12, and -1 switches batching off.
	Concurrency int `envconfig:"QUEEN_KV_FLIGHTS" default:"0"`
}

// These are the limits that the database enforces.
const (
	kvValueBytes = 65536
	kvKeyBytes   = 512
	kvOps        = 256
	kvKeys       = 4096
	kvReadBytes  = 4194304
	kvPage       = 1000
)

const (
	kvMinPool    = 2
	kvMaxPool    = 10000
	kvMaxRate    = 10_000_000
	kvMaxTenants = 1_000_000
)

// clamp brings the values that the database also limits into its range.
func (k *KV) clamp() {
	for _, one := range []struct {
		value     *int
		low, high int
	}{
		{&k.MaxValueBytes, 1, kvValueBytes}, {&k.MaxKeyBytes, 1, kvKeyBytes}, {&k.MaxOpsPerCall, 1, kvOps},
		{&k.MaxKeysPerCall, 1, kvKeys}, {&k.MaxReadBytes, 1, kvReadBytes}, {&k.PrefixLimit, 1, kvPage},
		{&k.ReleasePercent, 1, 99}, {&k.HotPercent, 1, 100},
	} {
		*one.value = max(one.low, min(*one.value, one.high))
	}
	k.ShedAfter = max(k.ShedAfter, 1)
	k.QuotaRefresh = max(k.QuotaRefresh, time.Second)
}

// Validate checks the values that are not clamped.
func (k KV) Validate() error {
	problems := []error{
		env.Between("QUEEN_KV_READ_RATE", k.ReadRate, 0, kvMaxRate),
		env.Between("QUEEN_KV_READ_BURST", k.ReadBurst, 1, kvMaxRate),
		env.Between("QUEEN_KV_WRITE_RATE", k.WriteRate, 0, kvMaxRate),
		env.Between("QUEEN_KV_WRITE_BURST", k.WriteBurst, 1, kvMaxRate),
		env.Between("QUEEN_KV_CELL_RATE", k.BrokerRate, 0, kvMaxRate),
		env.Between("QUEEN_KV_MAX_TENANTS", k.MaxTenants, 1, kvMaxTenants),
		env.Between("QUEEN_KV_FLIGHTS", k.Concurrency, -1, kvMaxPool),
		env.MillisBetween("QUEEN_KV_QUOTA_REFRESH_MS", k.QuotaRefresh, 0, maxWait),
	}
	if k.PoolSize != 0 && (k.PoolSize < kvMinPool || k.PoolSize > kvMaxPool) {
		problems = append(problems, &env.ValueError{
			Name: "QUEEN_KV_POOL_SIZE", Value: strconv.Itoa(k.PoolSize), Allowed: "0 or a whole number between 2 and 10000",
		})
	}
	return errors.Join(problems...)
}

// Resolve requires grants under tenancy, unless QUEEN_KV_REQUIRE_GRANT is set.
func (c *Config) Resolve() {
	if c.Security.Tenancy() && strings.TrimSpace(os.Getenv("QUEEN_KV_REQUIRE_GRANT")) == "" {
		c.KV.RequireGrant, c.KV.ExemptDefault = true, true
	}
}

// KVPoolSize is the number of connections for keys and timers.
func (c *Config) KVPoolSize() int {
	const share, low, high = 10, 4, 32
	if c.KV.PoolSize > 0 {
		return c.KV.PoolSize
	}
	return max(low, min(c.Postgres.PoolSize/share, high))
}

// KVConcurrency returns how many calls for single operations run at once, or -1 for no batching.
func (c *Config) KVConcurrency() int {
	// Batched operations are cheaper. Fewer than a dozen concurrent calls gain little more, and
	// make operations wait longer.
	const share, high = 2, 12
	if c.KV.Concurrency != 0 {
		return c.KV.Concurrency
	}
	return min(c.KVPoolSize()/share, high)
}
