package limits

import (
	"log/slog"
	"strconv"
	"time"

	"github.com/queenmq/queen/pkg/rates"

	"github.com/queenmq/queen/pkg/logging"
)

// Rates adds the slots and the queue lengths to the periodic statistics log line.
func (g *Admission) Rates(s *rates.Sample) {
	now := time.Now()
	g.mu.Lock()
	defer g.mu.Unlock()
	var oldest time.Duration
	perClass := make([]any, 0, classes)
	for c := range classes {
		l := &g.classes[c]
		// The format is "in use/limit +waiting". waiting includes the requests that wait for a
		// shared transaction.
		text := strconv.Itoa(l.inUse) + "/" + strconv.Itoa(min(g.cfg.perClass, g.cfg.Slots)) + " +" + strconv.Itoa(l.waiting.len+l.entered)
		perClass = append(perClass, slog.String(c.String(), text)) //nolint:sloglint // the classes are named once
		if l.waiting.head != nil {
			oldest = max(oldest, now.Sub(l.waiting.head.since))
		}
	}
	s.State(slog.Int(logging.KeyAdmissionBudget, g.cfg.Slots), slog.Group(logging.KeyAdmissionLanes, perClass...), slog.Int64(logging.KeyOldestWaitMs, oldest.Milliseconds()))
}
