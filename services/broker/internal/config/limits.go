package config

import (
	"cmp"
	"net"
	"os"
	"strconv"
	"time"

	"github.com/queenmq/queen/services/broker/internal/limits"
	env "github.com/queenmq/queen/services/internal/config"
)

// Hotlist configures the in-memory list of partitions that may have messages.
type Hotlist struct {
	// Reseed is how often a ring is rebuilt from the database.
	Reseed time.Duration `envconfig:"QUEEN_HOTLIST_RESEED_MS" default:"30000" between:"1000,86_400_000"`
	// WindowBatch is how many messages release a partition of a windowBuffer queue early.
	WindowBatch int `envconfig:"QUEEN_HOTLIST_WINDOW_BATCH" default:"100" between:"1,1_048_576"`
}

// Ephemeral holds the limits of ephemeral queues.
type Ephemeral struct {
	// MaxBytes limits the memory of all ephemeral queues on this broker, including overhead.
	MaxBytes int64 `envconfig:"QUEEN_EPHEMERAL_MAX_BYTES" default:"268435456" between:"0,1_099_511_627_776" floor:"1"`
	// QueueMaxBytes and QueueMaxLength are the defaults and the ceilings of a queue's bounds.
	QueueMaxBytes  int64 `envconfig:"QUEEN_EPHEMERAL_QUEUE_MAX_BYTES" default:"16777216" between:"0,1_099_511_627_776" floor:"1"`
	QueueMaxLength int   `envconfig:"QUEEN_EPHEMERAL_QUEUE_MAX_LENGTH" default:"10000" between:"0,1_073_741_824" floor:"1"`
	// LeaseSeconds and RetryLimit are the defaults of a queue's options.
	LeaseSeconds int `envconfig:"QUEEN_EPHEMERAL_LEASE_S" default:"30" between:"0,1_073_741_824" floor:"1" ceiling:"86400"`
	RetryLimit   int `envconfig:"QUEEN_EPHEMERAL_RETRY_LIMIT" default:"5" between:"0,1_073_741_824" floor:"1" ceiling:"1000"`
	// ImplicitIdleS is how long an empty implicit queue outlives its last use. 0 means for ever.
	ImplicitIdleS int `envconfig:"QUEEN_EPHEMERAL_IMPLICIT_IDLE_S" default:"300" between:"0,1_073_741_824"`
	// RequireGrant and ExemptDefault are like those of KV.
	RequireGrant  bool `envconfig:"QUEEN_EPHEMERAL_REQUIRE_GRANT" default:"false"`
	ExemptDefault bool
	// Rate and Burst limit the messages that a tenant pushes to this broker's queues, per second.
	Rate  int `envconfig:"QUEEN_EPHEMERAL_RATE" default:"5000" between:"0,1_073_741_824" floor:"1"`
	Burst int `envconfig:"QUEEN_EPHEMERAL_BURST" default:"10000" between:"0,1_073_741_824" floor:"1"`
}

// OwnerIdentity returns the name by which brokers assign ephemeral queues to this one. It stays the
// same across restarts, which a generated ServerID and a pod's address do not.
func (c *Config) OwnerIdentity() string {
	host, _ := os.Hostname()
	name := cmp.Or(os.Getenv("QUEEN_SERVER_ID"), os.Getenv("HOSTNAME"), host)
	return name + "/" + net.JoinHostPort(c.Mesh.BindAddr, strconv.Itoa(c.Mesh.Port))
}

// KV holds the limits on keys, some of which also apply to timers. The database enforces its own
// limits on one call, so those values are clamped to its range.
type KV struct {
	KVLimits
	// PrefixLimit is the largest page of a prefix listing.
	PrefixLimit int `envconfig:"QUEEN_KV_PREFIX_LIMIT" default:"1000" floor:"1" ceiling:"1000"`

	// PoolSize is the number of connections for keys and timers, on top of those of
	// DB_POOL_SIZE; 0 is a tenth of that, from 4 to 32.
	PoolSize int `envconfig:"QUEEN_KV_POOL_SIZE" default:"0"`
	limits.QuotaConfig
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

// requireGrants requires grants under tenancy, unless a variable says otherwise.
func (c *Config) requireGrants() {
	implied := func(variable string) bool { return c.Security.Tenancy() && !env.Given(variable) }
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

// Timers holds the limits on timers.
type Timers struct {
	// MaxPayloadBytes bounds the payload of a timer, counted after base64. The upper bound is the largest
	// message that the default body limit allows.
	MaxPayloadBytes int `envconfig:"QUEEN_TIMERS_MAX_PAYLOAD_BYTES" default:"1048576" between:"1,67_108_864"`
	// MaxHorizonS is how far ahead timers may be scheduled, in seconds: 90 days. The
	// quota of a tenant can only narrow it. The upper bound is a century, which no calculation overflows.
	MaxHorizonS int `envconfig:"QUEEN_TIMERS_MAX_HORIZON_S" default:"7776000" between:"1,3_153_600_000"`
	// MaxOps bounds the operations of one call. The database compares each with all earlier ones, so the
	// upper bound keeps a call short.
	MaxOps int `envconfig:"QUEEN_TIMERS_MAX_OPS_PER_CALL" default:"256" between:"1,1024"`
}

// Horizon is how far ahead timers may be scheduled.
func (t Timers) Horizon() time.Duration { return time.Duration(t.MaxHorizonS) * time.Second }
