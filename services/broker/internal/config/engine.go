package config

import (
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	env "github.com/queenmq/queen/pkg/config"
)

// Fusion configures the rounds, and how pushes share them.
type Fusion struct {
	// BundleMax limits the partitions of one transaction.
	BundleMax int `envconfig:"QUEEN_V2_BUNDLE_MAX" default:"128"`
	// MaxInflight limits the rounds that run at once. 0 means the number of
	// processors.
	MaxInflight int `envconfig:"QUEEN_V2_FUSION_MAX_INFLIGHT" default:"0"`
	// MaxGather is how long a broker may wait for more pushes after a round.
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
	// Reseed is how often a ring is rebuilt from the database.
	Reseed time.Duration `envconfig:"QUEEN_HOTLIST_RESEED_MS" default:"30000"`
	// IdleSweep is how long an unused queue is remembered. 0 means for ever.
	IdleSweep time.Duration `envconfig:"QUEEN_HOTLIST_IDLE_SWEEP_MS" default:"300000"`
	// WindowBatch is how many messages release a partition of a windowBuffer queue early.
	WindowBatch int `envconfig:"QUEEN_HOTLIST_WINDOW_BATCH" default:"100"`
}

// PopFusion configures how pops share the rounds.
type PopFusion struct {
	// Enabled lets claims join the rounds, and switches the throttle on.
	Enabled bool `envconfig:"QUEEN_POP_FUSION" default:"true"`
	// MaxPace is the interval between the claims of a busy broker's group whose batches are not full. 0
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
	// FusionShards is the number of concurrent transactions for acks by hash. On few processors,
	// more only split up acks that could share a commit.
	FusionShards int `envconfig:"QUEEN_ACK_FUSION_SHARDS" default:"1"`
}

// Budget configures how many write transactions run at once, and which class goes first.
type Budget struct {
	// Max limits the slots, which otherwise follow from the pool. 0 means SlotsMaxDefault.
	Max int `envconfig:"QUEEN_ADMISSION_MAX" default:"0"`
	// The shares rank the waiting classes once all slots are taken.
	ShareAck   float64 `envconfig:"QUEEN_ADMISSION_SHARE_ACK" default:"0.30"`
	SharePop   float64 `envconfig:"QUEEN_ADMISSION_SHARE_POP" default:"0.40"`
	SharePush  float64 `envconfig:"QUEEN_ADMISSION_SHARE_PUSH" default:"0.25"`
	ShareMaint float64 `envconfig:"QUEEN_ADMISSION_SHARE_MAINT" default:"0.05"`
	// MaxWaiting limits the requests of a class that wait for a slot or a shared transaction, and
	// those that wait for memory for their bodies.
	MaxWaiting int `envconfig:"QUEEN_ADMISSION_MAX_WAITING" default:"4096"`
	// BusyRequests is the number of concurrent pushes from which rounds wait for more and claims are
	// throttled. With 0 they always are.
	BusyRequests int `envconfig:"QUEEN_ADMISSION_BUSY_REQUESTS" default:"12"`
}

// SlotsMaxDefault is the default of Budget.Max.
const SlotsMaxDefault = 128

const (
	maxShards     = 1024
	maxPartitions = 1024
	maxMB         = 1 << 20
)

// Validate checks the bounds of push fusion.
func (f Fusion) Validate() error {
	return errors.Join(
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
		env.MillisBetween("QUEEN_HOTLIST_RESEED_MS", h.Reseed, time.Second, maxWait),
		env.MillisBetween("QUEEN_HOTLIST_IDLE_SWEEP_MS", h.IdleSweep, 0, maxWait),
		env.Between("QUEEN_HOTLIST_WINDOW_BATCH", h.WindowBatch, 1, maxCount),
	)
}

// Validate checks the bounds.
func (p PopFusion) Validate() error {
	return errors.Join(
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
	)
}

// Validate checks the bounds of admission.
func (b Budget) Validate() error {
	problems := []error{
		env.Between("QUEEN_ADMISSION_MAX", b.Max, 0, 10000),
		env.Between("QUEEN_ADMISSION_MAX_WAITING", b.MaxWaiting, 1, 1_000_000),
		env.Between("QUEEN_ADMISSION_BUSY_REQUESTS", b.BusyRequests, 0, 10000),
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
	return errors.Join(problems...)
}
