package config

import (
	"cmp"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	env "github.com/queenmq/queen/pkg/config"
)

// Fusion configures how pushes of different requests share segments and transactions.
type Fusion struct {
	// Shards divides the queues, so that they do not contend for one lock.
	Shards int `envconfig:"QUEEN_V2_FUSION_SHARDS" default:"8"`
	// BundleMax limits the partitions of one transaction.
	BundleMax int `envconfig:"QUEEN_V2_BUNDLE_MAX" default:"128"`
	// MaxInflight limits the concurrent transactions of one shard. 0 means the number of
	// processors.
	MaxInflight int `envconfig:"QUEEN_V2_FUSION_MAX_INFLIGHT" default:"0"`
	// MaxGather is how long a busy shard may linger for more requests after a bundle. 0 switches
	// lingering off.
	MaxGather time.Duration `envconfig:"QUEEN_V2_FUSION_GATHER_MS" default:"10"`
}

// Dedup configures the cache of dedup windows.
type Dedup struct {
	// Cache lets pushes skip the search of the window in SQL.
	Cache bool `envconfig:"QUEEN_DEDUP_CACHE" default:"true"`
	// CacheMB bounds the cache, in MiB. Mind the memory limit of the container.
	CacheMB int `envconfig:"QUEEN_DEDUP_CACHE_MB" default:"512"`
}

// Hotlist configures the in-memory list of partitions that may have messages.
type Hotlist struct {
	// Enabled finds partitions for queue-wide pops in memory instead of in the database.
	Enabled bool `envconfig:"QUEEN_HOTLIST" default:"true"`
	// Shards divides the ring of a group; 0 takes QUEEN_V2_FUSION_SHARDS.
	Shards int `envconfig:"QUEEN_HOTLIST_SHARDS" default:"0"`
	// Reseed is how often a ring is rebuilt from the database.
	Reseed time.Duration `envconfig:"QUEEN_HOTLIST_RESEED_MS" default:"30000"`
	// IdleSweep is how long an unused queue is remembered. 0 means for ever.
	IdleSweep time.Duration `envconfig:"QUEEN_HOTLIST_IDLE_SWEEP_MS" default:"300000"`
	// WindowBatch is how many messages release a partition of a windowBuffer queue early.
	WindowBatch int `envconfig:"QUEEN_HOTLIST_WINDOW_BATCH" default:"100"`
}

// PopFusion configures how pops of one group share transactions.
type PopFusion struct {
	// Enabled switches shared claims and the throttle on.
	Enabled bool `envconfig:"QUEEN_POP_FUSION" default:"true"`
	// MaxClaims limits the pops of one transaction.
	MaxClaims int `envconfig:"QUEEN_POP_FUSION_MAX_JOBS" default:"64"`
	// MaxPace limits the interval between the claims of a group whose batches are not full. 0
	// switches the throttle off.
	MaxPace time.Duration `envconfig:"QUEEN_POP_FUSION_PACE_MS" default:"20"`
}

// Autopilot configures pops with autopilot=true.
type Autopilot struct {
	// Mode is on or off. Shadow is accepted for compatibility and means off.
	Mode string `envconfig:"QUEEN_POP_AUTOPILOT" default:"on"`
	// Batch is the largest batch that the broker chooses.
	Batch int `envconfig:"QUEEN_POP_AUTOPILOT_BATCH" default:"100"`
}

// maxAutopilotBatch is the largest QUEEN_POP_AUTOPILOT_BATCH.
const maxAutopilotBatch = 10_000

// On reports whether the broker chooses the limits that such a pop omits.
func (a Autopilot) On() bool { return strings.EqualFold(a.Mode, "on") }

// Acks configures the optimisations of acks. None of them changes a response.
type Acks struct {
	// Registry remembers delivered batches, so that a full ack is one cursor move.
	Registry bool `envconfig:"QUEEN_ACK_REGISTRY" default:"true"`
	// RegistryMB bounds the registry, in MiB.
	RegistryMB int `envconfig:"QUEEN_ACK_REGISTRY_MB" default:"64"`
	// Fusion lets acks share transactions.
	Fusion bool `envconfig:"QUEEN_ACK_FUSION" default:"true"`
	// FusionShards divides the partitions into shards that each run one transaction at a time. On
	// few processors, more shards only split up acks that could share a commit.
	FusionShards int           `envconfig:"QUEEN_ACK_FUSION_SHARDS" default:"1"`
	FusionHold   time.Duration `envconfig:"QUEEN_ACK_FUSION_HOLD_MS" default:"3"`
}

// Budget configures how many write transactions run at once, and which class goes first.
type Budget struct {
	// Min, Init and Max bound the adaptive budget; 0 derives them from the pool.
	Min  int `envconfig:"QUEEN_ADMISSION_MIN" default:"0"`
	Init int `envconfig:"QUEEN_ADMISSION_INIT" default:"0"`
	Max  int `envconfig:"QUEEN_ADMISSION_MAX" default:"0"`
	// The shares rank the waiting classes once the budget is used up.
	ShareAck   float64 `envconfig:"QUEEN_ADMISSION_SHARE_ACK" default:"0.30"`
	SharePop   float64 `envconfig:"QUEEN_ADMISSION_SHARE_POP" default:"0.40"`
	SharePush  float64 `envconfig:"QUEEN_ADMISSION_SHARE_PUSH" default:"0.25"`
	ShareMaint float64 `envconfig:"QUEEN_ADMISSION_SHARE_MAINT" default:"0.05"`
	// Tick is the interval of the controller in milliseconds. TrainGap is the gap in microseconds
	// that separates the commits of one WAL flush from those of the next.
	Tick     time.Duration `envconfig:"QUEEN_ADMISSION_TICK_MS" default:"500"`
	TrainGap int           `envconfig:"QUEEN_ADMISSION_TRAIN_GAP_US" default:"300"`
	// MaxWaiting limits the requests of a class that wait for a slot or a shared transaction, and
	// those that wait for memory for their bodies.
	MaxWaiting int `envconfig:"QUEEN_ADMISSION_MAX_WAITING" default:"4096"`
	// BusyRequests is the number of requests at the database from which pushes linger and pops are
	// throttled in full. With 0 they always are.
	BusyRequests int `envconfig:"QUEEN_ADMISSION_BUSY_REQUESTS" default:"12"`
	// NoSync is the budget while commits are too fast to measure, as without fsync.
	NoSync int  `envconfig:"QUEEN_ADMISSION_NOSYNC_BUDGET" default:"64"`
	Trace  bool `envconfig:"QUEEN_ADMISSION_TRACE" default:"false"` // log every decision
}

const (
	maxShards     = 1024
	maxPartitions = 1024
	maxMB         = 1 << 20
)

// Validate checks the bounds of push fusion.
func (f Fusion) Validate() error {
	return errors.Join(
		env.Between("QUEEN_V2_FUSION_SHARDS", f.Shards, 1, maxShards),
		env.Between("QUEEN_V2_BUNDLE_MAX", f.BundleMax, 1, maxPartitions),
		env.Between("QUEEN_V2_FUSION_MAX_INFLIGHT", f.MaxInflight, 0, maxPartitions),
		env.MillisBetween("QUEEN_V2_FUSION_GATHER_MS", f.MaxGather, 0, time.Second),
	)
}

// Validate checks the bounds of the dedup cache.
func (d Dedup) Validate() error {
	return env.Between("QUEEN_DEDUP_CACHE_MB", d.CacheMB, 1, maxMB)
}

// Validate checks the bounds of the hot list.
func (h Hotlist) Validate() error {
	return errors.Join(
		env.Between("QUEEN_HOTLIST_SHARDS", h.Shards, 0, maxShards),
		env.MillisBetween("QUEEN_HOTLIST_RESEED_MS", h.Reseed, time.Second, maxWait),
		env.MillisBetween("QUEEN_HOTLIST_IDLE_SWEEP_MS", h.IdleSweep, 0, maxWait),
		env.Between("QUEEN_HOTLIST_WINDOW_BATCH", h.WindowBatch, 1, maxCount),
	)
}

// Validate checks the bounds of pop fusion.
func (p PopFusion) Validate() error {
	return errors.Join(
		env.Between("QUEEN_POP_FUSION_MAX_JOBS", p.MaxClaims, 1, maxPartitions),
		env.MillisBetween("QUEEN_POP_FUSION_PACE_MS", p.MaxPace, 0, time.Second),
	)
}

// Validate checks the mode and the batch of autopilot.
func (a Autopilot) Validate() error {
	var mode error
	if !slices.Contains([]string{"on", "off", "shadow"}, strings.ToLower(a.Mode)) {
		mode = &env.ValueError{Name: "QUEEN_POP_AUTOPILOT", Value: a.Mode, Allowed: "on, off or shadow"}
	}
	return errors.Join(mode, env.Between("QUEEN_POP_AUTOPILOT_BATCH", a.Batch, 1, maxAutopilotBatch))
}

// Validate checks the bounds of the ack accelerators.
func (a Acks) Validate() error {
	return errors.Join(
		env.Between("QUEEN_ACK_REGISTRY_MB", a.RegistryMB, 1, maxMB),
		env.Between("QUEEN_ACK_FUSION_SHARDS", a.FusionShards, 1, maxShards),
		env.MillisBetween("QUEEN_ACK_FUSION_HOLD_MS", a.FusionHold, time.Millisecond, time.Minute),
	)
}

// Validate checks the bounds of admission.
func (b Budget) Validate() error {
	problems := []error{
		env.Between("QUEEN_ADMISSION_MIN", b.Min, 0, 10000),
		env.Between("QUEEN_ADMISSION_INIT", b.Init, 0, 10000),
		env.Between("QUEEN_ADMISSION_MAX", b.Max, 0, 10000),
		env.MillisBetween("QUEEN_ADMISSION_TICK_MS", b.Tick, 10*time.Millisecond, time.Minute),
		env.Between("QUEEN_ADMISSION_TRAIN_GAP_US", b.TrainGap, 1, 1_000_000),
		env.Between("QUEEN_ADMISSION_MAX_WAITING", b.MaxWaiting, 1, 1_000_000),
		env.Between("QUEEN_ADMISSION_BUSY_REQUESTS", b.BusyRequests, 0, 10000),
		env.Between("QUEEN_ADMISSION_NOSYNC_BUDGET", b.NoSync, 1, 10000),
	}
	for _, share := range []struct {
		name  string
		value float64
	}{
		{"QUEEN_ADMISSION_SHARE_ACK", b.ShareAck}, {"QUEEN_ADMISSION_SHARE_POP", b.SharePop},
		{"QUEEN_ADMISSION_SHARE_PUSH", b.SharePush}, {"QUEEN_ADMISSION_SHARE_MAINT", b.ShareMaint},
	} {
		if !(share.value >= 0 && share.value <= 1) {
			problems = append(problems, &env.ValueError{
				Name: share.name, Value: strconv.FormatFloat(share.value, 'g', -1, 64), Allowed: "a number between 0 and 1",
			})
		}
	}
	if b.Min > 0 && b.Max > 0 && b.Min > b.Max {
		problems = append(problems, &env.ValueError{
			Name: "QUEEN_ADMISSION_MIN", Value: strconv.Itoa(b.Min), Allowed: "at most QUEEN_ADMISSION_MAX (" + strconv.Itoa(b.Max) + ")",
		})
	}
	return errors.Join(problems...)
}

// HotlistShards resolves the shards of a ring.
func (c *Config) HotlistShards() int { return cmp.Or(c.Hotlist.Shards, c.Fusion.Shards) }
