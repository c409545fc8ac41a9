package config

import (
	"os"
	"strconv"
	"strings"

	env "github.com/queenmq/queen/pkg/config"
	"github.com/queenmq/queen/services/broker/internal/limits"
)

// KV holds the limits on keys, some of which also apply to timers. The database enforces its own
// limits on one call, so those values are clamped to its range.
type KV struct {
	KVLimits
	// MaxReadBytes is accepted for compatibility and ignored. The limit is fixed at 4 MiB per call.
	MaxReadBytes int `envconfig:"QUEEN_KV_MAX_READ_BYTES" default:"4194304" floor:"1" ceiling:"4194304"`
	// PrefixLimit is the largest page of a prefix listing.
	PrefixLimit int `envconfig:"QUEEN_KV_PREFIX_LIMIT" default:"1000" floor:"1" ceiling:"1000"`

	// PoolSize is the number of connections for keys and timers, on top of those of
	// DB_POOL_SIZE; 0 is a tenth of that, from 4 to 32.
	PoolSize int `envconfig:"QUEEN_KV_POOL_SIZE" default:"0"`
	limits.QuotaConfig
	// ShedAfter is how many calls in a row may fail to get a connection before writes are rejected.
	ShedAfter int `envconfig:"QUEEN_KV_STANDALONE_SHED_AFTER" default:"5" floor:"1"`
	// Concurrency limits the concurrent calls for single operations. Further operations wait and share
	// the next call. 0 means half of the connections, at most 12, and -1 switches batching off.
	Concurrency int `envconfig:"QUEEN_KV_FLIGHTS" default:"0" between:"-1,10000"`
}

// Validate checks the size of the pool, whose range has a gap.
func (k KV) Validate() error {
	if k.PoolSize != 0 && (k.PoolSize < 2 || k.PoolSize > 10000) {
		return &env.ValueError{Name: "QUEEN_KV_POOL_SIZE", Value: strconv.Itoa(k.PoolSize), Allowed: "0 or a whole number between 2 and 10000"}
	}
	return nil
}

// KVLimits bound one call, also inside a transaction. They are checked before a connection is taken.
type KVLimits struct {
	MaxValueBytes int `envconfig:"QUEEN_KV_MAX_VALUE_BYTES" default:"65536" floor:"1" ceiling:"65536"`
	MaxKeyBytes   int `envconfig:"QUEEN_KV_MAX_KEY_BYTES" default:"512" floor:"1" ceiling:"512"`
	MaxOps        int `envconfig:"QUEEN_KV_MAX_OPS_PER_CALL" default:"256" floor:"1" ceiling:"256"`
	// MaxKeys counts all that a getMany or getPrefix may return.
	MaxKeys int `envconfig:"QUEEN_KV_MAX_KEYS_PER_CALL" default:"1024" floor:"1" ceiling:"4096"`
}

// kvReadBytes is the database's limit on the values in one response.
const kvReadBytes = 4194304

// Resolve requires grants under tenancy, unless a variable says otherwise.
func (c *Config) Resolve() {
	implied := func(variable string) bool {
		return c.Security.Tenancy() && strings.TrimSpace(os.Getenv(variable)) == ""
	}
	if implied("QUEEN_KV_REQUIRE_GRANT") {
		c.KV.RequireGrant, c.KV.ExemptDefault = true, true
	}
	if implied("QUEEN_EPHEMERAL_REQUIRE_GRANT") {
		c.Ephemeral.RequireGrant, c.Ephemeral.ExemptDefault = true, true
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
