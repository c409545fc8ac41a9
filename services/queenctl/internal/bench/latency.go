package bench

import (
	"math"
	"sync"
	"time"
)

// bucketRatio is the ratio between the bounds of neighbouring buckets, so a percentile is at most
// 1% too high. 2400 buckets reach from a microsecond to over six hours.
const (
	bucketRatio = 1.01
	bucketCount = 2400
)

// Latency holds percentiles in milliseconds.
type Latency struct {
	P50 float64 `json:"p50"`
	P90 float64 `json:"p90"`
	P99 float64 `json:"p99"`
	Max float64 `json:"max"`
}

// histogram counts durations in constant memory.
type histogram struct {
	mu      sync.Mutex // protects all other fields
	buckets [bucketCount]int
	count   int
	longest time.Duration
}

func (h *histogram) add(d time.Duration) {
	micros := max(float64(d)/float64(time.Microsecond), 1)
	bucket := min(int(math.Ceil(math.Log(micros)/math.Log(bucketRatio))), bucketCount-1)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.buckets[bucket]++
	h.count++
	h.longest = max(h.longest, d)
}

func (h *histogram) latency() Latency {
	h.mu.Lock()
	defer h.mu.Unlock()
	return Latency{P50: h.percentile(50), P90: h.percentile(90), P99: h.percentile(99), Max: h.percentile(100)}
}

// percentile needs mu.
func (h *histogram) percentile(percent int) float64 {
	rank := (h.count*percent + 99) / 100
	bucket := 0
	for seen := h.buckets[0]; seen < rank; seen += h.buckets[bucket] {
		bucket++
	}
	micros := min(math.Pow(bucketRatio, float64(bucket)), float64(h.longest.Microseconds()))
	return math.Round(micros) / 1000
}
