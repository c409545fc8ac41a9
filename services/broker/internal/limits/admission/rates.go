package admission

import (
	"log/slog"
	"math"
	"strconv"
	"time"

	"github.com/queenmq/queen/pkg/rates"

	"github.com/queenmq/queen/pkg/logging"
)

// reasons maps the last budget decision to its name in the log.
var reasons = map[string]string{
	"": "init", grow: "saturated", shrink: "oldest-age", pin: "nosync-detected", unpin: "signal-restored",
}

// Rates adds the budget, the reason for it and the queue lengths to the periodic statistics log
// line.
func (g *Gate) Rates(s *rates.Sample) {
	now := time.Now()
	g.mu.Lock()
	defer g.mu.Unlock()
	mode := "adaptive"
	if g.controller.pinned {
		mode = "nosync"
	}
	var oldest time.Duration
	perClass := make([]any, 0, classes)
	for c := range classes {
		l := &g.classes[c]
		// The format is "in use/limit +waiting". waiting includes the requests that wait for a
		// shared transaction.
		text := strconv.Itoa(l.inUse) + "/" + strconv.Itoa(min(g.controller.classes[c].cap, g.controller.budget)) + " +" + strconv.Itoa(l.waiting.len+l.entered)
		perClass = append(perClass, slog.String(c.String(), text)) //nolint:sloglint // the classes are named once
		if l.waiting.head != nil {
			oldest = max(oldest, now.Sub(l.waiting.head.since))
		}
	}
	s.State(slog.Int(logging.KeyAdmissionBudget, g.controller.budget), slog.String(logging.KeyAdmissionMode, mode), slog.Group(logging.KeyAdmissionLanes, perClass...),
		slog.Float64(logging.KeyTrainsRate, float64(g.lastGroups.count)/g.cfg.Tick.Seconds()),
		slog.Float64(logging.KeyCycleMs, math.Round(g.controller.smoothed.Seconds()*1e5)/100), slog.Int64(logging.KeyOldestWaitMs, oldest.Milliseconds()),
		slog.String(logging.KeyAdmissionLast, reasons[g.controller.last]))
}
