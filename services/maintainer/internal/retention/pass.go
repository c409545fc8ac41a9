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

	"github.com/queenmq/queen/pkg/store"
)

// cycle is the state of one cycle or one eviction-only run.
type cycle struct {
	*leader
	plan    store.Plan
	report  Report
	byQueue queueTotals
	failed  []error // errors that did not end the cycle
}

// cycle runs one cycle. The report is valid even if there is an error.
func (l *leader) cycle(ctx context.Context) (Report, error) {
	report, err := l.work(ctx, "retention cycle", (*cycle).all)
	l.metrics.cycle(ctx, report, outcome(report, err))
	return report, err
}

// evict makes one eviction-only run.
func (l *leader) evict(ctx context.Context) (Report, error) {
	l.lastEviction = time.Now()
	report, err := l.work(ctx, "retention eviction turn", (*cycle).evictions)
	l.metrics.evictionRuns.Add(ctx, 1)
	return report, err
}

func (l *leader) work(ctx context.Context, name string, do func(*cycle, context.Context) error) (Report, error) {
	ctx, span := l.tracer.Start(ctx, name)
	defer span.End()
	c := &cycle{leader: l, report: Report{Began: time.Now()}, byQueue: queueTotals{}}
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
func (c *cycle) all(ctx context.Context) error {
	if err := c.makePlan(ctx); err != nil {
		return err
	}
	if err := c.tolerate(ctx, c.recordLeader(ctx)); err != nil {
		return err
	}
	if err := c.tolerate(ctx, c.scheduleEviction(ctx)); err != nil {
		return err
	}
	for _, p := range phases {
		if err := c.phase(ctx, p.name, p.run); err != nil {
			return err
		}
	}
	return nil
}

// phases lists the phases of a cycle in order.
var phases = []struct {
	name string
	run  func(c *cycle, ctx context.Context, out *Phase, b budget) error
}{
	{PhaseRetention, (*cycle).sweepRetention},
	{PhaseTxns, (*cycle).sweepTxns},
	{PhaseEviction, (*cycle).sweepEvictions},
	{PhaseCleanup, (*cycle).cleanUp},
	{PhaseMetrics, (*cycle).purgeMetrics},
	{PhaseRescan, (*cycle).rescan},
	{PhaseDeletion, (*cycle).removeDeleted},
	{PhaseTraces, (*cycle).expireTraces},
}

func (c *cycle) evictions(ctx context.Context) error {
	if err := c.makePlan(ctx); err != nil {
		return err
	}
	return c.phase(ctx, PhaseEviction, (*cycle).sweepEvictions)
}

// tolerate records an error and returns nil, so that the cycle continues. It returns the error
// instead if the session is lost or the process is stopping.
func (c *cycle) tolerate(ctx context.Context, err error) error {
	if err != nil && ctx.Err() == nil && !c.lost() {
		c.failed = append(c.failed, err)
		return nil
	}
	return err
}

func (c *cycle) makePlan(ctx context.Context) (err error) {
	if c.plan, err = c.session.Plan(ctx); err != nil {
		return fmt.Errorf("read the plan: %w", err)
	}
	c.planned = c.plan.Now
	c.metrics.plan(c.plan)
	return nil
}

// phase runs one phase and reports on it.
func (c *cycle) phase(ctx context.Context, name string, run func(*cycle, context.Context, *Phase, budget) error) error {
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
func (c *cycle) sweep(ctx context.Context, partitions *partitionPhase, out *Phase, b budget) error {
	s := &sweep{partitionPhase: partitions, budget: b, out: out, byQueue: c.byQueue}
	err := s.run(ctx, c.plan.Queues)
	partitions.behind = s.fellBehind()
	if s.failed != nil {
		c.failed = append(c.failed, fmt.Errorf("%s: %w", partitions.name, s.failed))
	}
	return err
}

func (c *cycle) sweepTxns(ctx context.Context, out *Phase, b budget) error {
	c.txns.byWindow = !c.single // the report of a single cycle has the rows of each queue, which such a step does not count
	return c.sweep(ctx, &c.txns, out, b)
}

func (c *cycle) sweepRetention(ctx context.Context, out *Phase, b budget) error {
	c.forget(c.plan)
	err := c.sweep(ctx, &c.retention, out, b)
	out.Held = c.heldPartitions()
	for id, h := range c.held {
		if part, ok := c.byQueue[id]; ok {
			part.Held = h.count()
		}
	}
	c.metrics.held.Store(out.Held)
	return err
}

// sweepEvictions runs the eviction phase, which never stops early for an eviction. The later phases
// do, so it then reads when the next eviction is due.
func (c *cycle) sweepEvictions(ctx context.Context, out *Phase, b budget) error {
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
	heldKey       = attribute.Key("queen.lanes.held")
	partitionKey  = attribute.Key("queen.partition_id")
)

// endPhase records the results of a phase on its span and ends the span.
func endPhase(span trace.Span, p Phase, err error) {
	defer span.End()
	span.SetAttributes(partitionsKey.Int64(p.Partitions), segmentsKey.Int64(p.Segments), messagesKey.Int64(p.Messages), rowsKey.Int64(p.Rows), heldKey.Int64(p.Held))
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
