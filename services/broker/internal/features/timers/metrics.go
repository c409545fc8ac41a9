package timers

import (
	"context"
	"strings"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/meters"
	"github.com/queenmq/queen/services/internal/wire"
)

// The database calls that the duration metric distinguishes.
const (
	callApply = iota
	callPeek
	callList
	callCount
	calls
)

// procedureReason is the label for all rejections by a procedure, whose texts name operations and
// would make the label unbounded. otherReason is the label for any other unlisted reason.
const (
	procedureReason = "procedure"
	otherReason     = "other"
)

// countedReasons returns the label values for rejections. A rejection whose reason is not listed is
// counted under its code.
func countedReasons() []string {
	return []string{
		ReasonBadBody, ReasonBadOp, ReasonTooManyOps, ReasonServerOwned, ReasonQueueRequired, ReasonDelayRequired, ReasonPayloadRequired,
		ReasonPayloadNotBase64, ReasonPayloadTooLarge, ReasonHorizon, procedureReason, reasonPool, reasonTimeout, reasonConnection,
		reasonUnreadable, reasonMissing, limits.CodeTimersUnavailable, CodeMisconfigured, CodeError,
		wire.CodeRateLimited, wire.CodeFeatureGated, limits.CodeTimersDisabled, limits.CodeTimersQuota, otherReason,
	}
}

// operation is the kind and status of one operation, used as a metric label.
type operation struct {
	kind   Kind
	status string
}

// outcomes returns every possible combination of kind and status.
func outcomes() []operation {
	return []operation{
		{Schedule, "scheduled"}, {Schedule, "rescheduled"}, {Schedule, "too_late"},
		{Reschedule, "scheduled"}, {Reschedule, "rescheduled"}, {Reschedule, "too_late"},
		{Cancel, "cancelled"}, {Cancel, "absent"}, {Cancel, "too_late"},
	}
}

// metrics counts the calls of the timer routes.
type metrics struct {
	operations map[operation]meters.Counter
	rejected   map[string]meters.Counter
	payload    meters.Counter
	duration   [calls]meters.Histogram[float64]
}

func newMetrics(meter metric.Meter) *metrics {
	operations := meters.NewCounter(meter, "queen.timers.operations", "", "Committed timer operations, by kind and status.")
	rejected := meters.NewCounter(meter, "queen.timers.refused", "", "Calls of the timer routes that were rejected, by reason.")
	duration := meters.NewSeconds(meter, "queen.timers.call.duration", "Duration of database calls for timers, including the wait for a connection.",
		.001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30)
	m := &metrics{
		operations: map[operation]meters.Counter{}, rejected: map[string]meters.Counter{},
		payload: meters.NewCounter(meter, "queen.timers.payload", "By", "Payload bytes of scheduled timers.").FromZero(),
	}
	for _, o := range outcomes() {
		m.operations[o] = operations.With("op", o.kind.String(), "status", o.status).FromZero()
	}
	for _, r := range countedReasons() {
		m.rejected[r] = rejected.With("reason", r).FromZero()
	}
	for c, name := range [calls]string{"apply", "peek", "list", "count"} {
		m.duration[c] = duration.With("call", name)
	}
	return m
}

// applied counts committed operations.
func (m *metrics) applied(ctx context.Context, kinds []Kind, statuses []string, payloadBytes int64) {
	for i, status := range statuses {
		if series, ok := m.operations[operation{kinds[i], status}]; ok {
			series.Add(ctx, 1)
		}
	}
	m.payload.Add(ctx, payloadBytes)
}

// rejection counts a rejected call.
func (m *metrics) rejection(ctx context.Context, r *wire.RejectionError) {
	label := r.Code
	switch _, known := m.rejected[r.Reason]; {
	case known:
		label = r.Reason
	case strings.HasPrefix(r.Reason, procedurePrefix):
		label = procedureReason
	}
	series, ok := m.rejected[label]
	if !ok {
		series = m.rejected[otherReason]
	}
	series.Add(ctx, 1)
}

func (m *metrics) took(ctx context.Context, call int, began time.Time) {
	m.duration[call].Record(ctx, time.Since(began).Seconds())
}
