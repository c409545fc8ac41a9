package timers

import (
	"context"
	"errors"
	"strings"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/limits"
)

// The database calls that the duration metric distinguishes.
const (
	callApply = iota
	callPeek
	callList
	callCount
	calls
)

const (
	opKey     = attribute.Key("op")
	statusKey = attribute.Key("status")
	reasonKey = attribute.Key("reason")
	callKey   = attribute.Key("call")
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

// metrics holds prebuilt attribute sets, so that counting does not allocate.
type metrics struct {
	operations, rejected, payload metric.Int64Counter
	duration                      metric.Float64Histogram

	outcomes map[operation]metric.MeasurementOption
	reasons  map[string]metric.MeasurementOption
	calls    [calls]metric.MeasurementOption
}

func newMetrics(meter metric.Meter) (*metrics, error) {
	m := &metrics{outcomes: make(map[operation]metric.MeasurementOption), reasons: make(map[string]metric.MeasurementOption)}
	var errs [4]error
	m.operations, errs[0] = meter.Int64Counter("queen.timers.operations",
		metric.WithDescription("Committed timer operations, by kind and status."))
	m.rejected, errs[1] = meter.Int64Counter("queen.timers.refused", metric.WithDescription("Calls of the timer routes that were rejected, by reason."))
	m.payload, errs[2] = meter.Int64Counter("queen.timers.payload", metric.WithUnit("By"), metric.WithDescription("Payload bytes of scheduled timers."))
	m.duration, errs[3] = meter.Float64Histogram("queen.timers.call.duration", metric.WithUnit("s"),
		metric.WithDescription("Duration of database calls for timers, including the wait for a connection."),
		metric.WithExplicitBucketBoundaries(.001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30))
	if err := errors.Join(errs[:]...); err != nil {
		return nil, err
	}
	m.prepare(context.Background())
	return m, nil
}

// prepare builds the attribute sets and exports every counter as zero, because rate() misses the
// first increment of a new series.
func (m *metrics) prepare(ctx context.Context) {
	m.payload.Add(ctx, 0)
	for _, o := range outcomes() {
		m.outcomes[o] = metric.WithAttributeSet(attribute.NewSet(opKey.String(o.kind.String()), statusKey.String(o.status)))
		m.operations.Add(ctx, 0, m.outcomes[o])
	}
	for _, r := range countedReasons() {
		m.reasons[r] = metric.WithAttributeSet(attribute.NewSet(reasonKey.String(r)))
		m.rejected.Add(ctx, 0, m.reasons[r])
	}
	for c, name := range [calls]string{"apply", "peek", "list", "count"} {
		m.calls[c] = metric.WithAttributeSet(attribute.NewSet(callKey.String(name)))
	}
}

// applied counts committed operations.
func (m *metrics) applied(ctx context.Context, kinds []Kind, statuses []string, payloadBytes int64) {
	for i, status := range statuses {
		if label, ok := m.outcomes[operation{kinds[i], status}]; ok {
			m.operations.Add(ctx, 1, label)
		}
	}
	m.payload.Add(ctx, payloadBytes)
}

// rejection counts a rejected call.
func (m *metrics) rejection(ctx context.Context, r *wire.Refusal) {
	label := r.Code
	switch _, known := m.reasons[r.Reason]; {
	case known:
		label = r.Reason
	case strings.HasPrefix(r.Reason, procedurePrefix):
		label = procedureReason
	}
	option, ok := m.reasons[label]
	if !ok {
		option = m.reasons[otherReason]
	}
	m.rejected.Add(ctx, 1, option)
}

func (m *metrics) took(ctx context.Context, call int, began time.Time) {
	m.duration.Record(ctx, time.Since(began).Seconds(), m.calls[call])
}
