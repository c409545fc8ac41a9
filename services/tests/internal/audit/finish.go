package audit

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

// Finish stops the writers and requires that every confirmed write is stored once and in order, and
// that consumers have received exactly what is stored.
func (l *Load) Finish() {
	l.t.Helper()
	l.finishing.Store(true)
	l.writers.Wait()
	harness.Eventually(l.t, timeout, "no spool, timer or staged message is left", l.drained)
	// The consumers may still be at work. Waiting hides no loss, repeat or wrong order, which all stay.
	require.EventuallyWithT(l.t, func(t *assert.CollectT) { assert.NoError(t, l.check(l.t.Context())) }, timeout, time.Second)

	counts := map[promise]int{}
	for _, s := range l.sequences {
		for _, p := range s.promises {
			counts[p]++
		}
	}
	l.t.Logf("%d messages were confirmed, %d of them as buffered, and %d had an unknown outcome",
		counts[once]+counts[inOrder], l.Buffered(), counts[atMostOnce])
}

// drained reports whether the services hold no message that has yet to reach its partition.
func (l *Load) drained() bool {
	for _, b := range l.inst.Load().Each {
		if l.Buffered() > 0 && b.Metric(l.t, "queen_file_buffer_pending") > 0 {
			return false
		}
	}
	return harness.Value[bool](l.t, l.inst.Load().DB, `SELECT NOT EXISTS (SELECT FROM queen.log_timers WHERE tenant_id = $1)
		AND NOT EXISTS (SELECT FROM queen.log_staged WHERE tenant_id = $1)
		AND NOT EXISTS (SELECT FROM queen.log_staged_delayed WHERE tenant_id = $1)`, l.tenant.ID)
}

func (l *Load) check(ctx context.Context) error {
	var errs []error
	for name, s := range l.sequences {
		// Each broker has caches of its own.
		for i, broker := range l.brokers {
			if err := checkPartition(ctx, broker, s); err != nil {
				errs = append(errs, fmt.Errorf("%s on broker %d: %w", name, i, err))
			}
		}
	}
	for _, check := range l.checks {
		errs = append(errs, check(ctx))
	}
	return errors.Join(errs...)
}

func checkPartition(ctx context.Context, broker *client.Client, s *sequence) error {
	var stored []int
	for record, err := range broker.Read(ctx, s.queue, client.ReadOptions{Partition: s.partition}) {
		var p payload
		if err == nil {
			err = record.Decode(&p)
		}
		if err != nil {
			return err
		}
		stored = append(stored, p.N)
	}
	return errors.Join(s.checkStored(stored), s.checkDelivered(stored))
}
