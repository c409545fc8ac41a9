package config

import (
	"cmp"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/queenmq/queen/services/broker/internal/limits"
	env "github.com/queenmq/queen/services/internal/config"
	"github.com/queenmq/queen/services/internal/rates"
)

// Fusion configures the rounds, and how pushes share them.
type Fusion struct {
	// BundleMax limits the partitions of one transaction.
	BundleMax int `envconfig:"QUEEN_V2_BUNDLE_MAX" default:"128" between:"1,1024"`
	// MaxInflight limits the rounds that run at once. 0 means the number of
	// processors.
	MaxInflight int `envconfig:"QUEEN_V2_FUSION_MAX_INFLIGHT" default:"0" between:"0,1024"`
	// MaxGather is how long a broker may wait for more pushes after a round.
	MaxGather time.Duration `envconfig:"QUEEN_V2_FUSION_GATHER_MS" default:"10" between:"0,1000"`
}

// Dedup configures the cache of dedup windows.
type Dedup struct {
	// Cache lets pushes skip the search of the window in SQL.
	Cache bool `envconfig:"QUEEN_DEDUP_CACHE" default:"true"`
	// CacheMB bounds the cache, in MiB. Mind the memory limit of the container.
	CacheMB int `envconfig:"QUEEN_DEDUP_CACHE_MB" default:"512" between:"1,1_048_576"`
}

// Hotlist configures the in-memory list of partitions that may have messages.
type Hotlist struct {
	// Enabled finds partitions for queue-wide pops in memory instead of in the database.
	Enabled bool `envconfig:"QUEEN_HOTLIST" default:"true"`
	// Reseed is how often a ring is rebuilt from the database.
	Reseed time.Duration `envconfig:"QUEEN_HOTLIST_RESEED_MS" default:"30000" between:"1000,86_400_000"`
	// IdleSweep is how long an unused queue is remembered. 0 means for ever.
	IdleSweep time.Duration `envconfig:"QUEEN_HOTLIST_IDLE_SWEEP_MS" default:"300000" between:"0,86_400_000"`
	// WindowBatch is how many messages release a partition of a windowBuffer queue early.
	WindowBatch int `envconfig:"QUEEN_HOTLIST_WINDOW_BATCH" default:"100" between:"1,1_048_576"`
}

// PopFusion configures how pops share the rounds.
type PopFusion struct {
	// Enabled lets claims join the rounds, and switches the throttle on.
	Enabled bool `envconfig:"QUEEN_POP_FUSION" default:"true"`
	// MaxPace is the interval between the claims of a busy broker's group whose batches are not full. 0
	// switches the throttle off.
	MaxPace time.Duration `envconfig:"QUEEN_POP_FUSION_PACE_MS" default:"20" between:"0,1000"`
}

// Autopilot configures pops with autopilot=true.
type Autopilot struct {
	// Mode is on or off.
	Mode string `envconfig:"QUEEN_POP_AUTOPILOT" default:"on"`
	// Batch is the largest batch that the broker chooses.
	Batch int `envconfig:"QUEEN_POP_AUTOPILOT_BATCH" default:"100" between:"1,10000"`
}

// On reports whether the broker chooses the limits that such a pop omits.
func (a Autopilot) On() bool { return strings.EqualFold(a.Mode, "on") }

// Acks configures the optimisations of acks. None of them changes a response.
type Acks struct {
	// Registry remembers delivered batches, so that a full ack is one cursor move.
	Registry bool `envconfig:"QUEEN_ACK_REGISTRY" default:"true"`
	// RegistryMB bounds the registry, in MiB.
	RegistryMB int `envconfig:"QUEEN_ACK_REGISTRY_MB" default:"64" between:"1,1_048_576"`
	// Fusion lets acks share transactions.
	Fusion bool `envconfig:"QUEEN_ACK_FUSION" default:"true"`
	// FusionShards is the number of concurrent transactions for acks by hash. On few processors,
	// more only split up acks that could share a commit.
	FusionShards int `envconfig:"QUEEN_ACK_FUSION_SHARDS" default:"1" between:"1,1024"`
}

// Validate checks the mode, whose spelling the log keeps.
func (a Autopilot) Validate() error {
	if !slices.Contains([]string{"on", "off"}, strings.ToLower(a.Mode)) {
		return &env.ValueError{Name: "QUEEN_POP_AUTOPILOT", Value: a.Mode, Allowed: "on or off"}
	}
	return nil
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

// Rates configures the periodic statistics in the log.
type Rates struct {
	rates.Config
	// TopQueues is how many of the busiest queues get a line of their own.
	TopQueues int `envconfig:"QUEEN_LOG_TOPN_QUEUES" default:"10" between:"0,10000" floor:"1"`
}
