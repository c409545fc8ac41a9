package telemetry

import (
	"math"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

// quantilesWindow is the longest time that an observation is kept. It is kept for at least half as
// long.
const quantilesWindow = 2 * time.Minute

// Quantiles tracks the median and the 99th percentile of recent observations, for dashboards that
// read them as gauges. Use a histogram to aggregate across processes. It takes up to 50 KB and is
// safe for concurrent use.
type Quantiles struct {
	summary prometheus.Summary
}

// NewQuantiles returns an empty Quantiles.
func NewQuantiles() *Quantiles {
	return &Quantiles{prometheus.NewSummary(prometheus.SummaryOpts{
		Name: "quantiles", Objectives: map[float64]float64{0.5: 0.05, 0.99: 0.001}, MaxAge: quantilesWindow, AgeBuckets: 2, BufCap: 64,
	})}
}

// Observe adds a value.
func (q *Quantiles) Observe(value float64) { q.summary.Observe(value) }

// Each calls visit for the quantiles "0.5" and "0.99". Their values are 0 if there are no recent
// observations.
func (q *Quantiles) Each(visit func(quantile string, value float64)) {
	var m dto.Metric
	if q.summary.Write(&m) != nil {
		return // unreachable: writing a summary cannot fail
	}
	for _, v := range m.GetSummary().GetQuantile() {
		value := v.GetValue()
		if math.IsNaN(value) {
			value = 0
		}
		visit(strconv.FormatFloat(v.GetQuantile(), 'g', -1, 64), value)
	}
}
