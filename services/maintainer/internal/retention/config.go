package retention

import "time"

// Config holds the variables of retention. Their floors, which are those of the original Queen, keep
// a 0 from causing a busy loop or removing every partition that is briefly idle.
type Config struct {
	// Interval is the time from the start of a pass to the start of the next.
	Interval time.Duration `envconfig:"RETENTION_INTERVAL" default:"5000" between:"0,86_400_000" floor:"1"`
	// BatchSize is the maximum number of rows, or of partitions, that one step deletes. Each step is one
	// transaction, so the upper bound limits how long a partition stays locked.
	BatchSize int `envconfig:"RETENTION_BATCH_SIZE" default:"1000" between:"0,10_000" floor:"1"`
	// Parallelism is accepted for compatibility and ignored. Steps never overlap.
	Parallelism int `envconfig:"RETENTION_PARALLELISM" default:"1"`
	// Cleanup removes partitions that are empty and unused for CleanupDays.
	Cleanup     bool `envconfig:"QUEEN_PARTITION_CLEANUP_ENABLED" default:"true"`
	CleanupDays int  `envconfig:"PARTITION_CLEANUP_DAYS" default:"30" between:"0,36_500" floor:"1"`
	// MetricsDays is how long metrics and the history of deletions are kept.
	MetricsDays int `envconfig:"METRICS_RETENTION_DAYS" default:"90" between:"0,36_500" floor:"1"`
	// TraceDays is how long the traces of messages are kept. With 0 they have no maximum age.
	TraceDays int `envconfig:"QUEEN_TRACE_RETENTION_DAYS" default:"0" between:"0,36_500"`
}

// daysBefore counts days of 24 hours, so that a cutoff does not depend on the host's time zone.
func daysBefore(now time.Time, days int) time.Time {
	return now.Add(-time.Duration(days) * 24 * time.Hour)
}

// These are the fixed intervals and limits.
const (
	// PhaseTime is the time limit of a phase that is deleting. The next pass continues the work.
	PhaseTime = 2 * time.Second
	// ScanTime is the time limit of a phase that has found nothing to delete, and of any phase
	// while an eviction is due.
	ScanTime = 500 * time.Millisecond
	// QueueSlice is how long a phase works on one queue while others are waiting.
	QueueSlice = 250 * time.Millisecond
	// EvictPause is the minimum time between eviction-only runs.
	EvictPause = time.Second
	// ClockPeriod is the interval of the partition cleanup and the watermark rescan. It does not
	// depend on the pass's interval.
	ClockPeriod = time.Minute
	// RescanTime is the time per ClockPeriod spent comparing watermarks with the partitions' first
	// rows. It covers a few thousand partitions.
	RescanTime = 50 * time.Millisecond
	// RecheckMin and RecheckMax bound the delay before rechecking a due partition that a slow group
	// has not consumed, and before retrying one that failed.
	RecheckMin = 5 * time.Second
	RecheckMax = 10 * time.Minute
	// StepTime is the target duration of a step, which blocks pushes to its partitions. A slower
	// step is followed by smaller ones.
	StepTime = 200 * time.Millisecond
	// EvictRecheckMax replaces RecheckMax for a failed eviction, which must be retried soon to honor
	// maxWaitTimeSeconds.
	EvictRecheckMax = 5 * time.Second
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
	// ErrorLogInterval is the minimum time between log lines about failed passes or lock releases.
	// PurgeLogInterval is the same for failed metrics purges.
	ErrorLogInterval = 30 * time.Second
	PurgeLogInterval = time.Minute

	sharedPartitions = 100  // partitions per shared step
	pagePartitions   = 1000 // partitions per page, and per unconsumed range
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
