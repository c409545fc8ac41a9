package config

import (
	"slices"
	"strings"
	"time"

	env "github.com/queenmq/queen/pkg/config"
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
	// Mode is on or off. Shadow is accepted for compatibility and means off.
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
	if !slices.Contains([]string{"on", "off", "shadow"}, strings.ToLower(a.Mode)) {
		return &env.ValueError{Name: "QUEEN_POP_AUTOPILOT", Value: a.Mode, Allowed: "on, off or shadow"}
	}
	return nil
}
