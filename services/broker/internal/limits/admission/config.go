package admission

import (
	"cmp"
	"fmt"
	"log/slog"
	"time"
)

// Class is the kind of work for which a slot is taken.
type Class int

// The classes. A transaction request counts as Push, because both hold partition locks. Maint is
// background work.
const (
	Push Class = iota
	Pop
	Ack
	Maint
	classes
)

// String returns the name of the class in metrics and logs.
func (c Class) String() string {
	return [classes]string{"push", "pop", "ack", "maint"}[c]
}

// wakeOrder returns the order in which waiting classes get a free slot. Finishing work comes before
// delivering work, which comes before accepting more.
func wakeOrder() [classes]Class { return [classes]Class{Ack, Pop, Push, Maint} }

// Config sizes a Gate. Zero values take the defaults.
type Config struct {
	// Slots is the largest possible number of slots (default 32). Keep it below the pool size, so
	// that a slot holder never waits for a connection.
	Slots int
	// Min and Max bound the adaptive budget, and Init is its initial value. Min and Init default to
	// two thirds of Slots but at least 8, and Max defaults to 128. All are capped at Slots.
	Min, Init, Max int
	// NoSync is the budget while commits are too fast to reveal a WAL flush cycle (default 64). It
	// is clamped between Min and Max.
	NoSync int
	// Tick is the interval of the controller (default 500 ms).
	Tick time.Duration
	// TrainGap is the pause that separates the commits of two WAL flushes (default 300 µs).
	TrainGap time.Duration
	// PopAge returns how long the oldest ready partition has been waiting for a pop, and how many
	// partitions are ready. If it is nil, the cap of pops is tuned by throughput like the others.
	PopAge func() (oldest time.Duration, depth int)
	// Trace logs every decision of the controller. It may be nil.
	Trace *slog.Logger
	// Shares prioritizes the waiting classes once the budget is used up (default 0.30 for ack, 0.40
	// for pop, 0.25 for push, 0.05 for maint).
	Shares Shares
	// MaxWaiting is the number of requests that may wait per class (default 4096).
	MaxWaiting int
	// MaxWait is the longest time that a request may wait (default 10 s).
	MaxWait time.Duration
	// BusyRequests is the average number of requests that use the database or wait for it, from which
	// Delay counts it as the bottleneck. With 0 it always does.
	BusyRequests int

	shares [classes]float64 // Shares, normalized to be positive and to sum to 1
}

// Shares are the fractions of the budget that each class gets under contention.
type Shares struct{ Push, Pop, Ack, Maint float64 }

// Defaults of Config.
const (
	SlotsDefault      = 32
	MinDefault        = 8 // or two thirds of the slots, if that is more
	MaxDefault        = 128
	NoSyncDefault     = 64
	TickDefault       = 500 * time.Millisecond
	TrainGapDefault   = 300 * time.Microsecond
	MaxWaitingDefault = 4096
	MaxWaitDefault    = 10 * time.Second
)

// SharesDefault returns the default shares.
func SharesDefault() Shares { return Shares{Push: 0.25, Pop: 0.40, Ack: 0.30, Maint: 0.05} }

// leastShare is the share of a class that was configured with none, so that it is served rarely but
// does not starve.
const leastShare = 0.01

// resolve validates the settings, and fills in the defaults and derived values.
func (c Config) resolve() (Config, error) {
	c.Slots = cmp.Or(c.Slots, SlotsDefault)
	c.NoSync = cmp.Or(c.NoSync, NoSyncDefault)
	c.Tick = cmp.Or(c.Tick, TickDefault)
	c.TrainGap = cmp.Or(c.TrainGap, TrainGapDefault)
	c.Shares = cmp.Or(c.Shares, SharesDefault())
	c.MaxWaiting = cmp.Or(c.MaxWaiting, MaxWaitingDefault)
	c.MaxWait = cmp.Or(c.MaxWait, MaxWaitDefault)
	if min(c.Slots, c.Min+1, c.Init+1, c.Max+1, c.NoSync, c.MaxWaiting) < 1 {
		return c, fmt.Errorf("limits must not be negative: slots %d, min %d, max %d, initial %d, no-sync %d, waiting %d",
			c.Slots, c.Min, c.Max, c.Init, c.NoSync, c.MaxWaiting)
	}
	if min(c.Tick, c.TrainGap, c.MaxWait) < 0 {
		return c, fmt.Errorf("durations must not be negative: tick %s, train gap %s, max wait %s", c.Tick, c.TrainGap, c.MaxWait)
	}
	floor := max(MinDefault, c.Slots*2/3)
	c.Max = min(cmp.Or(c.Max, MaxDefault), c.Slots)
	c.Min = min(cmp.Or(c.Min, floor), c.Max)
	c.Init = min(max(cmp.Or(c.Init, floor), c.Min), c.Max)
	c.shares = c.Shares.normalize()
	return c, nil
}

// normalize returns shares that are positive and sum to 1.
func (s Shares) normalize() [classes]float64 {
	parts := [classes]float64{Push: s.Push, Pop: s.Pop, Ack: s.Ack, Maint: s.Maint}
	var sum float64
	for c := range parts {
		parts[c] = max(parts[c], leastShare)
		sum += parts[c]
	}
	for c := range parts {
		parts[c] /= sum
	}
	return parts
}
