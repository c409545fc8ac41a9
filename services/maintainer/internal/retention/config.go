package retention

import (
	"cmp"
	"time"
)

// These are the defaults of Config.
const (
	IntervalDefault   = 5 * time.Second
	BatchSizeDefault  = 1000
	CleanupAgeDefault = 30 * 24 * time.Hour
	MetricsAgeDefault = 90 * 24 * time.Hour
)

// CleanupAgeMin is the minimum idle time before an empty partition is removed. It keeps a setting
// of 0 from removing every partition that is briefly idle.
const CleanupAgeMin = 24 * time.Hour

// These are the fixed intervals and limits.
const (
	// PhaseTime is the time limit of a phase that is deleting. The next cycle continues the work.
	PhaseTime = 2 * time.Second
	// ScanTime is the time limit of a phase that has found nothing to delete, and of any phase
	// while an eviction is due.
	ScanTime = 500 * time.Millisecond
	// QueueSlice is how long a phase works on one queue while others are waiting.
	QueueSlice = 250 * time.Millisecond
	// EvictPause is the minimum time between eviction-only runs.
	EvictPause = time.Second
	// ClockPeriod is the interval of the partition cleanup and the watermark rescan. It does not
	// depend on the cycle's interval.
	ClockPeriod = time.Minute
	// RescanTime is the time per ClockPeriod spent comparing watermarks with the partitions' first
	// rows. It covers a few thousand partitions.
	RescanTime = 50 * time.Millisecond
	// HeldMin and HeldMax bound the delay before rechecking a due partition that a slow group
	// holds.
	HeldMin = 5 * time.Second
	HeldMax = 10 * time.Minute
	// StepTime is the target duration of a step, which blocks pushes to its partitions. A slower
	// step is followed by smaller ones.
	StepTime = 200 * time.Millisecond
	// EvictHeldMax replaces HeldMax for a failed eviction, which must be retried soon to honor
	// maxWaitTimeSeconds.
	EvictHeldMax = 5 * time.Second
	// RetryListMax is the capacity of each phase's retry list. An entry takes about 100 bytes.
	RetryListMax = 10_000
	// ShortLockWait is the lock timeout for the rest of a phase after one step has timed out on a
	// lock. A transaction that locks one partition may have locked thousands.
	ShortLockWait = 50 * time.Millisecond
	// While other sessions are active and no phase is behind, a phase sleeps after every YieldAfter
	// of work, for YieldFactor times as long as it worked. YieldMax limits the sleep, because the
	// server ends the session of an idle leader. YieldMemory is how long the database counts as busy
	// after another session was seen.
	YieldAfter  = 20 * time.Millisecond
	YieldFactor = 3
	YieldMax    = time.Second
	YieldMemory = time.Second
	// ErrorLogInterval is the minimum time between log lines about failed cycles or lock releases.
	// PurgeLogInterval is the same for failed metrics purges.
	ErrorLogInterval = 30 * time.Second
	PurgeLogInterval = time.Minute

	sharedPartitions = 100  // partitions per shared step
	pagePartitions   = 1000 // partitions per page, and per held range
	rescanPartitions = 1000 // partitions per step of the watermark rescan
	partitionErrors  = 10   // consecutive database-wide errors that end a phase
	releaseTime      = 2 * time.Second
	evictionSlack    = 10 * time.Millisecond // added to an eviction's time, so that its partitions are certainly due
)

// These name the schedules and the rescan positions in queen.system_state.
const (
	cleanupClock    = "retention_cleanup"
	rescanClock     = "retention_walk"
	deepPosition    = "retention_walk_deep"
	shallowPosition = "retention_walk_shallow"
)

// Config tunes the cycle. Zero values take the defaults, except for Cleanup.
type Config struct {
	// Interval is the time from the start of a cycle to the start of the next.
	Interval time.Duration
	// BatchSize is the maximum number of rows, or of partitions, that one step deletes.
	BatchSize int
	// Cleanup enables the removal of empty partitions that have been idle for CleanupAge, which is
	// raised to CleanupAgeMin if it is lower.
	Cleanup    bool
	CleanupAge time.Duration
	// MetricsAge is how long the rows of the metrics tables and the retention
	// history are kept.
	MetricsAge time.Duration
	// TraceAge is how long traces are kept. With 0 they have no maximum age.
	TraceAge time.Duration
}

func (c Config) withDefaults() Config {
	c.Interval = cmp.Or(c.Interval, IntervalDefault)
	c.BatchSize = cmp.Or(c.BatchSize, BatchSizeDefault)
	c.CleanupAge = max(cmp.Or(c.CleanupAge, CleanupAgeDefault), CleanupAgeMin)
	c.MetricsAge = cmp.Or(c.MetricsAge, MetricsAgeDefault)
	return c
}
