package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/queenmq/queen/pkg/freeport"
)

// newSweeper prepares a sweeper with default settings.
func (s *stack) newSweeper(i int, more []string) (*service, error) {
	port, err := freeport.Reserve()
	if err != nil {
		return nil, err
	}
	own := []string{"QUEEN_OPS_ADDR=127.0.0.1:" + strconv.Itoa(port), "LOG_LEVEL=warn", "QUEEN_LOG_JSON=true"}
	return s.newService("sweeper", i, port, append(own, more...))
}

// printWarnings prints the warnings and errors that the sweepers logged.
func (s *stack) printWarnings() error {
	var problems []error
	for _, v := range s.sweepers {
		problems = append(problems, v.printWarnings())
	}
	return errors.Join(problems...)
}

// These are the sweeper metrics that the rows read.
const (
	seriesProbes     = "queen_sweeper_probes_total"
	seriesCycles     = "queen_sweeper_cycle_duration_seconds_count"
	seriesCycleTime  = "queen_sweeper_cycle_duration_seconds_sum"
	seriesCycleQuick = `queen_sweeper_cycle_duration_seconds_bucket{le="0.02"}`
	seriesEmpty      = "queen_sweeper_empty_claims_total"
	seriesFired      = `queen_timers_fired_total{result="fired"}`
	seriesStale      = `queen_timers_fired_total{result="stale"}`
)

// series is a snapshot of a service's metrics, by name and labels.
type series map[string]float64

// metrics scrapes a service.
func (v *service) metrics(ctx context.Context) (series, error) {
	c := &conn{addr: v.addr}
	defer c.close()
	request := newRequest(http.MethodGet, "/metrics", "")
	a, err := c.do(ctx, request)
	if err == nil && a.status != http.StatusOK {
		err = unexpected(request, a)
	}
	if err != nil {
		return nil, fmt.Errorf("metrics of the %s: %w", v.name, err)
	}
	return parseSeries(string(a.body)), nil
}

// parseSeries parses the Prometheus text format.
func parseSeries(text string) series {
	out := series{}
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		at := strings.LastIndexByte(line, ' ')
		if at < 0 || line[0] == '#' {
			continue
		}
		if v, err := strconv.ParseFloat(line[at+1:], 64); err == nil {
			out[line[:at]] = v
		}
	}
	return out
}

// since returns the growth of a series. A missing series is an error, because the row would
// otherwise measure nothing.
func (m series) since(before series, name string) (float64, error) {
	now, ok := m[name]
	if !ok {
		return 0, fmt.Errorf("no series %s", name)
	}
	return now - before[name], nil
}

// sweeperMetrics scrapes every sweeper. The entry of a stopped sweeper is nil.
func (s *stack) sweeperMetrics(ctx context.Context) ([]series, error) {
	all := make([]series, len(s.sweepers))
	for i, v := range s.sweepers {
		if !v.running() {
			continue
		}
		var err error
		if all[i], err = v.metrics(ctx); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// growth returns the growth of a series in each running sweeper.
func growth(before, after []series, name string) ([]float64, error) {
	var each []float64
	for i := range after {
		if after[i] == nil {
			continue
		}
		v, err := after[i].since(before[i], name)
		if err != nil {
			return nil, err
		}
		each = append(each, v)
	}
	return each, nil
}

// firedInterval is how often the sweepers' progress is polled.
const firedInterval = 100 * time.Millisecond

// awaitFired waits until the sweepers have fired n timers since before.
func (s *stack) awaitFired(ctx context.Context, before []series, n int) error {
	deadline := time.Now().Add(timeout)
	for {
		now, err := s.sweeperMetrics(ctx)
		if err != nil {
			return err
		}
		fired, err := growth(before, now, seriesFired)
		if err != nil {
			return err
		}
		switch total := sum(fired); {
		case total >= float64(n):
			return nil
		case time.Now().After(deadline):
			return fmt.Errorf("%.0f of %d timers were fired after %s", total, n, timeout)
		case !waitUntil(ctx, time.Now().Add(firedInterval)):
			return ctx.Err()
		}
	}
}

func sum(values []float64) float64 {
	total := 0.0
	for _, v := range values {
		total += v
	}
	return total
}
