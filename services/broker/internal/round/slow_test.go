package round_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"

	"github.com/queenmq/queen/services/broker/internal/brokertest"
	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/round"
	"github.com/queenmq/queen/services/internal/store"
)

// agedStore has one partition, whose row has versions on some pages. Writing it takes a microsecond for each.
type agedStore struct {
	round.Store
	partition uuid.UUID
	pages     atomic.Int64
	checks    atomic.Int64
}

func (s *agedStore) Commit(_ context.Context, w *round.Work) error {
	for range w.Segments {
		w.Verdicts = append(w.Verdicts, store.PushVerdict{Status: store.PushQueued, PartitionID: s.partition})
	}
	w.Acked = outcomes(w.Acks)
	time.Sleep(commitTime)
	if len(w.Segments) > 0 || w.Acks[0].PartitionID == s.partition {
		time.Sleep(time.Duration(s.pages.Load()) * time.Microsecond)
	}
	return nil
}

func (s *agedStore) VersionPages(context.Context, []round.Sample) ([]int64, error) {
	s.checks.Add(1)
	return []int64{s.pages.Load()}, nil
}

func TestQueueWithManyOldVersionsHasRoundsOfItsOwn(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		db, tenant, stored := &agedStore{partition: uuid.New()}, uuid.New(), make(chan struct{}, 1)
		var waiting atomic.Bool
		rounds := round.New(1, round.Deps{
			Store: db, Admission: brokertest.Admission(limits.AdmissionConfig{Slots: 6}), Meter: noop.Meter{},
			TakeClaims: func(*round.Runner, []store.PushSegment) []*round.Claim { return nil }, Drained: func(uuid.UUID, string) bool { return false },
			WritePushes: func(r *round.Round) {
				if waiting.Swap(false) {
					_, err := r.Commit(context.Background(), []store.PushSegment{{Tenant: tenant, Queue: "hot"}}, &dbcall.SpanSet{})
					assert.NoError(t, err)
					stored <- struct{}{}
				}
			},
		})
		startPush := func() {
			waiting.Store(true)
			rounds.For(tenant, "hot").Pushed(1, false)
			synctest.Wait()
		}
		push := func(n int) {
			for range n {
				startPush()
				<-stored
				synctest.Wait()
			}
		}
		ack := func(partition uuid.UUID) time.Duration {
			began := time.Now()
			if _, err := rounds.Ack(context.Background(), []store.AckRow{{PartitionID: partition}}); err != nil {
				t.Error(err)
			}
			return time.Since(began)
		}

		db.pages.Store(999)
		push(1000)
		require.EqualValues(t, 3, db.checks.Load())
		require.Same(t, rounds, rounds.For(tenant, "hot"))
		require.Zero(t, rounds.ClaimInterval())

		db.pages.Store(1000)
		push(400)
		require.NotSame(t, rounds, rounds.For(tenant, "hot"))
		require.Same(t, rounds, rounds.For(uuid.New(), "hot"), "the queue of another tenant")
		require.Equal(t, 50*time.Millisecond, rounds.For(tenant, "hot").ClaimInterval())

		db.pages.Store(30_000)
		startPush()
		require.Equal(t, commitTime, ack(uuid.New()), "another queue does not wait for its pushes")
		<-stored
		go ack(db.partition)
		synctest.Wait()
		require.Equal(t, commitTime, ack(uuid.New()), "nor for its acks")

		db.pages.Store(1)
		time.Sleep(time.Minute)
		push(1)
		require.Same(t, rounds, rounds.For(tenant, "hot"), "the next round notices that the versions are gone")
	})
}
