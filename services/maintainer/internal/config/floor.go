package config

import (
	"time"

	"github.com/queenmq/queen/pkg/collector"
	"github.com/queenmq/queen/pkg/rates"
)

// These are the lower bounds of the settings. Smaller values are raised to them, as in the original
// Queen, so that a 0 neither deletes briefly idle partitions nor causes a busy loop.
const (
	leastInterval      = time.Millisecond
	leastBatch         = 1
	leastDays          = 1
	leastStatsInterval = time.Second
	leastFlush         = collector.FlushFloor
)

func (c *Config) raise() {
	f, r, s, m := &c.floors, &c.Jobs.Retention, &c.Jobs.Stats, &c.Jobs.Metrics
	f.Wait("RETENTION_INTERVAL", &r.Interval, leastInterval)
	f.Count("RETENTION_BATCH_SIZE", &r.BatchSize, leastBatch)
	f.Count("PARTITION_CLEANUP_DAYS", &r.CleanupDays, leastDays)
	f.Count("METRICS_RETENTION_DAYS", &r.MetricsDays, leastDays)
	f.Wait("STATS_INTERVAL_MS", &s.Interval, leastStatsInterval)
	f.Wait("RETAINED_BYTES_INTERVAL_MS", &s.RetainedBytesInterval, leastStatsInterval)
	f.Wait("METRICS_FLUSH_MS", &m.Flush, leastFlush)
	f.Wait("QUEEN_LOG_RATES_MS", &c.Rates.Every, rates.EveryFloor)
}
