package system

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"
)

// awaitMesh waits until every broker knows all others and can forward to them, because a broker is
// ready before that. operations holds the URLs of their operations listeners.
func (s queenStack) awaitMesh(ctx context.Context, in *Instance, operations []string) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	gauges := []string{`queen_mesh_members{role="broker"}`}
	if !s.turnedOff("QUEEN_FORWARDING") {
		gauges = append(gauges, "queen_forwarding_peers")
	}
	for _, url := range operations {
		q := newQueenClient(in, []string{url})
		for _, gauge := range gauges {
			if err := q.awaitGauge(ctx, gauge, len(operations)-1); err != nil {
				return fmt.Errorf("wait for %s to reach %d: %w", gauge, len(operations)-1, err)
			}
		}
	}
	return nil
}

// awaitGauge accepts a missing series, because the broker may be of a release without it.
func (q *queenClient) awaitGauge(ctx context.Context, series string, want int) error {
	for {
		var metrics bytes.Buffer
		if err := q.call(ctx, http.MethodGet, "/metrics", nil, &metrics); err != nil {
			return err
		}
		_, rest, found := strings.Cut(metrics.String(), "\n"+series+" ")
		if !found || strings.HasPrefix(rest, strconv.Itoa(want)+"\n") {
			return nil
		}
		time.Sleep(50 * time.Millisecond)
	}
}

// turnedOff reports whether the last setting of a variable is false.
func (s queenStack) turnedOff(variable string) (off bool) {
	for _, setting := range s.env {
		if value, ok := strings.CutPrefix(setting, variable+"="); ok {
			off = slices.Contains([]string{"0", "false", "no", "off"}, strings.ToLower(value))
		}
	}
	return off
}
