package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"text/tabwriter"
	"time"
)

// row is one entry of a table: a workload and its targets.
type row struct {
	name  string
	what  string
	extra bool // runs only when selected with -only
	run   func(ctx context.Context, b *bench, out *outcome) error
}

// bench is one run of the command.
type bench struct {
	opts    options
	scale   scale
	testbed *testbed
	// peaks holds the peak resident memory of each maintainer, in bytes.
	peaks []float64
}

func newBench(ctx context.Context, o options) (*bench, error) {
	l, err := startTestbed(ctx, o)
	if err != nil {
		return nil, err
	}
	return &bench{opts: o, scale: o.scale, testbed: l}, nil
}

// runRow records an error in the outcome instead of returning it, so that the remaining rows still
// run.
func (b *bench) runRow(ctx context.Context, r row) *outcome {
	out := &outcome{Name: r.name, What: r.what}
	began := time.Now()
	if err := r.run(ctx, b, out); err != nil {
		out.Error = err.Error()
	}
	out.Seconds = time.Since(began).Seconds()
	return out
}

// rate returns the load to offer for a target of n messages per second. It adds 1 %, because
// offering exactly n would miss the target through rounding and jitter.
func (s scale) rate(n float64) float64 { return n * 1.01 / float64(s.RateDivisor) }

// atRate returns the throughput target that matches scale.rate(n).
func (b *bench) atRate(n float64) target { return atLeast(n / float64(b.scale.RateDivisor)) }

// choose selects rows by name and keeps the order of the table.
func choose(all []row, names []string) ([]row, error) {
	var chosen []row
	for _, r := range all {
		if slices.Contains(names, r.name) || len(names) == 0 && !r.extra {
			chosen = append(chosen, r)
		}
	}
	var problems []error
	for _, n := range names {
		if !slices.ContainsFunc(all, func(r row) bool { return r.name == n }) {
			problems = append(problems, fmt.Errorf("-only %s: there is no such row", n))
		}
	}
	return chosen, errors.Join(problems...)
}

func printRows(out io.Writer, all []row) {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	for _, r := range all {
		note := ""
		if r.extra {
			note = " (only with -only)"
		}
		fmt.Fprintf(w, "%s\t%s%s\n", r.name, r.what, note)
	}
	_ = w.Flush()
}

// outcome holds the results of one row.
type outcome struct {
	Name     string   `json:"name"`
	What     string   `json:"what"`
	Seconds  float64  `json:"seconds"`
	Figures  []figure `json:"figures"`
	Failures int64    `json:"failures"`
	Error    string   `json:"error,omitempty"` // the first failure, or the error that ended the row
}

// ok reports whether nothing failed and every target was met.
func (o *outcome) ok() bool {
	return o.Error == "" && o.Failures == 0 && len(o.Figures) > 0 &&
		!slices.ContainsFunc(o.Figures, func(f figure) bool { return !f.ok() })
}

// add appends a figure with one value per block.
func (o *outcome) add(name, unit string, values []float64, w target) {
	o.Figures = append(o.Figures, figure{Name: name, Unit: unit, Values: values, Target: w})
}

// addInfo appends a figure that has no target.
func (o *outcome) addInfo(name, unit string, values []float64) { o.add(name, unit, values, target{}) }

// addFailures adds the failures of the blocks to the outcome.
func (o *outcome) addFailures(blocks ...[]block) {
	for _, b := range slices.Concat(blocks...) {
		o.Failures += b.failures
		if b.err != nil && o.Error == "" {
			o.Error = b.err.Error()
		}
	}
}

// figure is one measured quantity of a row. It has one value per block, and the median is compared
// with the target.
type figure struct {
	Name   string    `json:"name"`
	Unit   string    `json:"unit,omitempty"`
	Values []float64 `json:"values"`
	Target target    `json:"target"`
}

// ok reports whether the figure meets its target or has none.
func (f figure) ok() bool {
	return f.Target.Sense == "" || len(f.Values) > 0 && f.Target.met(median(f.Values))
}

// target is the limit for a figure. The zero value means no limit.
type target struct {
	Sense string  `json:"sense,omitempty"`
	Limit float64 `json:"limit,omitempty"`
}

const (
	senseAtLeast = "at least"
	senseAtMost  = "at most"
	senseUnder   = "under"
)

func atLeast(v float64) target { return target{senseAtLeast, v} }
func atMost(v float64) target  { return target{senseAtMost, v} }
func under(v float64) target   { return target{senseUnder, v} }

func (w target) met(v float64) bool {
	switch w.Sense {
	case senseAtLeast:
		return v >= w.Limit
	case senseAtMost:
		return v <= w.Limit
	case senseUnder:
		return v < w.Limit
	}
	return true
}

// median returns 0 for an empty slice.
func median(v []float64) float64 {
	if len(v) == 0 {
		return 0
	}
	s := slices.Sorted(slices.Values(v))
	if n := len(s); n%2 == 0 {
		return (s[n/2-1] + s[n/2]) / 2
	}
	return s[len(s)/2]
}

// each applies read to every block and skips NaN results.
func each(blocks []block, read func(block) float64) []float64 {
	var values []float64
	for _, b := range blocks {
		if v := read(b); !math.IsNaN(v) {
			values = append(values, v)
		}
	}
	return values
}

// ratios divides the values of a by those of b, round by round.
func ratios(a, b []block, read func(block) float64) []float64 {
	var values []float64
	for i := range min(len(a), len(b)) {
		if v := read(a[i]) / read(b[i]); !math.IsNaN(v) && !math.IsInf(v, 0) {
			values = append(values, v)
		}
	}
	return values
}
