package retention

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	semconv "go.opentelemetry.io/otel/semconv/v1.37.0"
	"go.opentelemetry.io/otel/trace"
)

// pass is the state of one pass or one eviction-only run.
type pass struct {
	*leader
	plan    Plan
	report  Report
	byQueue queueTotals
	failed  []error // errors that did not end the pass
}

// pass runs one pass. The report is valid even if there is an error.
func (l *leader) pass(ctx context.Context) (Report, error) {
	report, err := l.work(ctx, "retention cycle", (*pass).all)
	l.metrics.pass(ctx, report, outcome(report, err))
	return report, err
}

// evict makes one eviction-only run.
func (l *leader) evict(ctx context.Context) (Report, error) {
	l.lastEviction = time.Now()
	report, err := l.work(ctx, "retention eviction turn", (*pass).evictions)
	l.metrics.evictionRuns.Add(ctx, 1)
	return report, err
}

func (l *leader) work(ctx context.Context, name string, do func(*pass, context.Context) error) (Report, error) {
	ctx, span := l.tracer.Start(ctx, name)
	defer span.End()
	c := &pass{leader: l, report: Report{Began: time.Now()}, byQueue: queueTotals{}}
	err := l.lead(ctx, func(ctx context.Context) error { return do(c, ctx) })
	err = errors.Join(append(c.failed, err)...)
	c.report.Elapsed = time.Since(c.report.Began)
	c.report.Queues = c.byQueue.sorted()
	if err != nil && !errors.Is(err, ErrNotLeader) {
		span.SetStatus(codes.Error, err.Error())
	}
	return c.report, err
}

// all runs the phases in order. A phase that fails or runs out of time does not stop the others,
// which do not depend on it.
func (c *pass) all(ctx context.Context) error {
	if err := c.makePlan(ctx); err != nil {
		return err
	}
	if err := c.tolerate(ctx, c.recordLeader(ctx)); err != nil {
		return err
	}
	if err := c.tolerate(ctx, c.scheduleEviction(ctx)); err != nil {
		return err
	}
	if err := c.tolerate(ctx, c.session.AdjustFillfactor(ctx)); err != nil {
		return err
	}
	for _, p := range phases {
		if err := c.phase(ctx, p.name, p.run); err != nil {
			return err
		}
	}
	return nil
}

// phases lists the phases of a pass in order.
var phases = []struct {
	name string
	run  func(c *pass, ctx context.Context, out *Phase, b budget) error
}{
	{PhaseRetention, (*pass).sweepRetention},
	{PhaseTxns, (*pass).sweepTxns},
	{PhaseEviction, (*pass).sweepEvictions},
	{PhaseCleanup, (*pass).cleanUp},
	{PhaseMetrics, (*pass).purgeMetrics},
	{PhaseRescan, (*pass).rescan},
	{PhaseDeletion, (*pass).removeDeleted},
	{PhaseTraces, (*pass).expireTraces},
}

func (c *pass) evictions(ctx context.Context) error {
	if err := c.makePlan(ctx); err != nil {
		return err
	}
	return c.phase(ctx, PhaseEviction, (*pass).sweepEvictions)
}

// tolerate records an error and returns nil, so that the pass continues. It returns the error
// instead if the session is lost or the process is stopping.
func (c *pass) tolerate(ctx context.Context, err error) error {
	if err != nil && ctx.Err() == nil && !c.lost() {
		c.failed = append(c.failed, err)
		return nil
	}
	return err
}

func (c *pass) makePlan(ctx context.Context) (err error) {
	began := time.Now()
	if c.plan, err = c.session.Plan(ctx); err != nil {
		return fmt.Errorf("read the plan: %w", err)
	}
	c.planned, c.report.Planning = c.plan.Now, time.Since(began)
	c.metrics.plan(c.plan)
	return nil
}

// phase runs one phase and reports on it.
func (c *pass) phase(ctx context.Context, name string, run func(*pass, context.Context, *Phase, budget) error) error {
	ctx, span := c.tracer.Start(ctx, "retention "+name)
	out := Phase{Name: name}
	began := time.Now()
	err := run(c, ctx, &out, budget{began: began, evictAt: c.evictAt})
	out.Elapsed = time.Since(began)
	if err != nil {
		out.Failed++
		err = fmt.Errorf("%s: %w", name, err)
	}
	c.report.Phases = append(c.report.Phases, out)
	c.metrics.phase(ctx, out)
	endPhase(span, out, err)
	return c.tolerate(ctx, err)
}

// sweep runs a phase that iterates over partitions.
func (c *pass) sweep(ctx context.Context, partitions *partitionPhase, out *Phase, b budget) error {
	s := &sweep{partitionPhase: partitions, budget: b, out: out, byQueue: c.byQueue}
	err := s.run(ctx, c.plan.Queues)
	partitions.behind = s.fellBehind()
	if s.failed != nil {
		c.failed = append(c.failed, fmt.Errorf("%s: %w", partitions.name, s.failed))
	}
	return err
}

func (c *pass) sweepTxns(ctx context.Context, out *Phase, b budget) error {
	c.txns.byWindow = !c.single // the report of a single pass has the rows of each queue, which such a step does not count
	return c.sweep(ctx, &c.txns, out, b)
}

func (c *pass) sweepRetention(ctx context.Context, out *Phase, b budget) error {
	c.forget(c.plan)
	err := c.sweep(ctx, &c.retention, out, b)
	out.Unconsumed = c.unconsumedPartitions()
	for id, h := range c.unconsumed {
		if part, ok := c.byQueue[id]; ok {
			part.Unconsumed = h.count()
		}
	}
	c.metrics.unconsumed.Store(out.Unconsumed)
	return err
}

// sweepEvictions runs the eviction phase, which never stops early for an eviction. The later phases
// do, so it then reads when the next eviction is due.
func (c *pass) sweepEvictions(ctx context.Context, out *Phase, b budget) error {
	b.evictAt = time.Time{}
	err := c.sweep(ctx, &c.eviction, out, b)
	if ctx.Err() != nil || c.lost() {
		return err
	}
	return errors.Join(err, c.scheduleEviction(ctx))
}

const traceScope = "github.com/queenmq/queen/services/maintainer/internal/retention"

// These are the span attributes of phases and steps.
const (
	queueKey      = semconv.MessagingDestinationNameKey
	partitionsKey = attribute.Key("queen.lanes")
	segmentsKey   = attribute.Key("queen.segments")
	messagesKey   = attribute.Key("queen.messages")
	rowsKey       = attribute.Key("queen.rows")
	unconsumedKey = attribute.Key("queen.lanes.held")
	partitionKey  = attribute.Key("queen.partition_id")
)

// endPhase records the results of a phase on its span and ends the span.
func endPhase(span trace.Span, p Phase, err error) {
	defer span.End()
	span.SetAttributes(partitionsKey.Int64(p.Partitions), segmentsKey.Int64(p.Segments), messagesKey.Int64(p.Messages), rowsKey.Int64(p.Rows), unconsumedKey.Int64(p.Unconsumed))
	if err != nil {
		span.SetStatus(codes.Error, err.Error())
	}
}

// traceStep starts the span of a step, if the phase's span is being recorded. on says which
// partitions it works on. The caller passes the step's result to end.
func traceStep(ctx context.Context, name string, on ...attribute.KeyValue) (_ context.Context, end func(rows int64, err error)) {
	parent := trace.SpanFromContext(ctx)
	if !parent.IsRecording() {
		return ctx, func(int64, error) {}
	}
	ctx, span := parent.TracerProvider().Tracer(traceScope).Start(ctx, name, trace.WithAttributes(on...))
	return ctx, func(rows int64, err error) {
		defer span.End()
		span.SetAttributes(rowsKey.Int64(rows))
		if err != nil {
			span.SetStatus(codes.Error, err.Error())
		}
	}
}
