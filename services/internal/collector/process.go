package collector

import (
	"math"
	"runtime"
	"runtime/metrics"
	"time"

	"github.com/queenmq/queen/services/internal/store"
)

// latencies names the runtime metric for the time that runnable goroutines wait for a processor. It
// is Go's equivalent of event loop lag.
const latencies = "/sched/latencies:seconds"

// process is the state of this process at the last sample.
type process struct {
	began, at    time.Time
	user, system time.Duration
	waits        []uint64
}

func newProcess() *process {
	p := &process{began: time.Now()}
	p.sample(&store.MetricsFlush{})
	return p
}

// sample fills in the state of the process and its resource usage since the last sample.
func (p *process) sample(f *store.MetricsFlush) {
	now := time.Now()
	f.Interval = now.Sub(p.at)
	user, system := processorTime()
	f.System.CPU.User, f.System.CPU.System = share(user-p.user, f.Interval), share(system-p.system, f.Interval)
	f.System.Memory.RSS = ResidentBytes()
	f.System.Uptime = int64(now.Sub(p.began).Seconds())
	f.Worker.AvgLoopLag, f.Worker.MaxLoopLag = p.schedule()
	p.at, p.user, p.system = now, user, system
}

// share returns part as a fraction of an interval, in hundredths of a percent.
func share(part, of time.Duration) int64 {
	if of <= 0 {
		return 0
	}
	return int64(math.Round(float64(part) / float64(of) * 10_000))
}

// schedule returns the mean and maximum scheduling latency since the last sample in milliseconds,
// or nil if there were no samples. The runtime keeps a histogram, so the maximum is the upper bound
// of a bucket.
func (p *process) schedule() (mean, longest *float64) {
	sample := []metrics.Sample{{Name: latencies}}
	metrics.Read(sample)
	if sample[0].Value.Kind() != metrics.KindFloat64Histogram {
		return nil, nil
	}
	h := sample[0].Value.Float64Histogram()
	mean, longest = since(h, p.waits)
	p.waits = append(p.waits[:0], h.Counts...)
	return mean, longest
}

func since(h *metrics.Float64Histogram, before []uint64) (mean, longest *float64) {
	var n, sum, top float64
	for i, count := range h.Counts {
		if i < len(before) {
			count -= before[i]
		}
		if count == 0 {
			continue
		}
		low, high := max(h.Buckets[i], 0), h.Buckets[i+1]
		if math.IsInf(high, 1) {
			high = low
		}
		n += float64(count)
		sum += float64(count) * (low + high) / 2
		top = high
	}
	if n == 0 {
		return nil, nil
	}
	sum, top = sum/n*1000, top*1000
	return &sum, &top
}

// ResidentBytes returns the resident memory of the process. Where the system does not report it, it
// returns the memory that the Go runtime has obtained from the system.
func ResidentBytes() int64 {
	if size, ok := residentSet(); ok {
		return size
	}
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.Sys)
}
