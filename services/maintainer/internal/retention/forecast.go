package retention

import (
	"context"
	"fmt"
	"time"

	"github.com/google/uuid"
)

// DryRun reports what a pass would delete if it had unlimited time and the cleanup were due. It
// takes no lock and deletes nothing, so it can run while a leader is working. The cleanup count
// excludes partitions that the earlier phases would empty.
func (r *Retention) DryRun(ctx context.Context) (Report, error) {
	l := r.newLeader()
	l.single = true
	defer l.close(ctx)
	report := Report{Began: time.Now()}
	f := &forecast{leader: l, byQueue: queueTotals{}}
	err := f.run(ctx, &report)
	report.Elapsed = time.Since(report.Began)
	report.Queues = f.byQueue.sorted()
	return report, err
}

// phaseFunc forecasts one phase.
type phaseFunc func(ctx context.Context, out *Phase) error

// forecast reads the same partitions as the phases, without deleting.
type forecast struct {
	*leader
	byQueue queueTotals
}

func (f *forecast) run(ctx context.Context, report *Report) error {
	if err := f.connect(ctx); err != nil {
		return err
	}
	plan, err := f.session.Plan(ctx)
	if err != nil {
		return fmt.Errorf("read the plan: %w", err)
	}
	for _, p := range []struct {
		name string
		run  phaseFunc
	}{
		{PhaseRetention, f.sweep(plan, &f.retention, f.retained)},
		{PhaseTxns, f.sweep(plan, &f.txns, f.purged)},
		{PhaseEviction, f.sweep(plan, &f.eviction, f.evicted)},
		{PhaseCleanup, f.emptyPartitions(daysBefore(plan.Now, f.cfg.CleanupDays))},
		{PhaseMetrics, f.metricRows(daysBefore(plan.Now, f.cfg.MetricsDays))},
		{PhaseDeletion, f.deletedRows},
		{PhaseTraces, f.oldTraces(plan.Now)},
	} {
		out := Phase{Name: p.name}
		began := time.Now()
		if err := p.run(ctx, &out); err != nil {
			return fmt.Errorf("%s: %w", p.name, err)
		}
		out.Elapsed = time.Since(began)
		report.Phases = append(report.Phases, out)
	}
	return nil
}

// partitionForecast returns what the steps would delete from one partition.
type partitionForecast func(ctx context.Context, q QueuePlan, partition uuid.UUID) (Step, error)

// sweep forecasts a phase that iterates over partitions.
func (f *forecast) sweep(plan Plan, partitions *partitionPhase, of partitionForecast) phaseFunc {
	return func(ctx context.Context, out *Phase) error {
		for _, q := range plan.Queues {
			if !partitions.due(q) {
				continue
			}
			out.Queues++
			if err := f.queue(ctx, partitions, q, of, out); err != nil {
				return fmt.Errorf("queue %q: %w", q.Name, err)
			}
		}
		return nil
	}
}

// emptyPartitions forecasts the cleanup phase.
func (f *forecast) emptyPartitions(cutoff time.Time) phaseFunc {
	return func(ctx context.Context, out *Phase) error {
		after := PartitionKey{}
		for more := f.cfg.Cleanup; more; {
			page, err := f.session.ForecastCleanup(ctx, cutoff, after, f.cfg.BatchSize)
			if err != nil {
				return err
			}
			out.Partitions += int64(page.Examined)
			out.Rows += page.Deleted
			after, more = page.Last, !page.Done
		}
		return nil
	}
}

// metricRows forecasts the metrics purge.
func (f *forecast) metricRows(cutoff time.Time) phaseFunc {
	return func(ctx context.Context, out *Phase) (err error) {
		out.Rows, err = f.session.ForecastMetrics(ctx, cutoff)
		return err
	}
}

// queue adds up the forecasts for the partitions of one queue.
func (f *forecast) queue(ctx context.Context, partitions *partitionPhase, q QueuePlan, of partitionForecast, out *Phase) error {
	// Always use a full scan. With an unconsumedScan, a slow dry run would count a range again when its
	// recheck became due.
	scan, part := &fullScan{}, f.byQueue.of(q)
	for {
		s, ok := scan.next()
		if !ok {
			return nil
		}
		page, err := partitions.page(ctx, q, s)
		if err != nil {
			return err
		}
		for _, partition := range page.Due {
			step, err := of(ctx, q, partition)
			if err != nil {
				return err
			}
			out.Partitions++
			partitions.record(out, part, step)
		}
		unconsumed := page.Examined - len(page.Due)
		if partitions == &f.retention {
			out.Unconsumed += int64(unconsumed)
			part.Unconsumed += int64(unconsumed)
		}
		scan.seen(page, unconsumed)
	}
}

func (f *forecast) retained(ctx context.Context, q QueuePlan, partition uuid.UUID) (Step, error) {
	return f.session.Forecast(ctx, partition, q.All, q.Completed)
}

func (f *forecast) purged(ctx context.Context, q QueuePlan, partition uuid.UUID) (Step, error) {
	rows, err := f.session.ForecastTxns(ctx, partition, *q.Txns)
	return Step{Deleted: rows}, err
}

// evicted forecasts the eviction of one partition. It subtracts what retention would delete first,
// because both delete from the start of the partition.
func (f *forecast) evicted(ctx context.Context, q QueuePlan, partition uuid.UUID) (Step, error) {
	all, err := f.session.Forecast(ctx, partition, q.MaxWait, nil)
	if err != nil || q.All == nil && q.Completed == nil {
		return all, err
	}
	before, err := f.session.Forecast(ctx, partition, q.All, q.Completed)
	return Step{
		Deleted:  max(0, all.Deleted-before.Deleted),
		Messages: max(0, all.Messages-before.Messages),
		Bytes:    max(0, all.Bytes-before.Bytes),
	}, err
}
