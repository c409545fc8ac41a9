package sweeper_test

import (
	"context"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/pglocal"
	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

// Transfers send their entries with queen.send, and consumers book them with queen.ack, while every
// kind of process is killed. The application has nothing but the grant, for a tenant that is not the
// default one, and connects through PgBouncer in transaction mode.
func TestBankBalancesAreExactAndOrdered(t *testing.T) {
	t.Parallel()
	const tenant = "ba2cba2c-0000-4000-8000-000000000003"
	rng, _ := harness.Seeded(t)
	fork := func() *rand.Rand { return rand.New(rand.NewPCG(rng.Uint64(), 1)) }
	inst := harness.StartSetup(t, harness.Setup{Brokers: 2, Sweepers: 2, Server: true, Env: harness.TenancyByHeader()})
	app := inst.DB.Application(t, tenant)
	b := &bank{
		t: t, broker: inst.WithTenantHeader(tenant), transfers: map[int64]bankTransfer{},
		url: app.URL(harness.StartPgBouncer(t, app, "pool_mode = transaction", "default_pool_size = 7", "server_login_retry = 1")...),
	}
	b.broker.Configure(t, bankQueue, `{"leaseTime":`+strconv.Itoa(bankLeaseSeconds)+`}`)
	for statement := range strings.SplitSeq(bankTables, ";") {
		bankRows[struct{}](b, statement)
	}
	bankRows[struct{}](b, `INSERT INTO accounts SELECT generate_series(0, `+strconv.Itoa(bankAccounts-1)+`), 0`)

	var producers, consumers sync.WaitGroup
	running, stop := context.WithCancel(t.Context())
	defer func() { stop(); producers.Wait(); consumers.Wait() }()
	producing, stopProducers := context.WithCancel(running)
	defer stopProducers()
	for _, open := range []time.Duration{0, 0, 0, 100 * time.Millisecond, longtest.Pick(time.Second, 3*time.Second)} {
		own := fork()
		producers.Go(func() { b.produce(producing, own, open) })
	}
	var stalls atomic.Bool
	stalls.Store(true)
	startConsumer := func() context.CancelFunc {
		ctx, kill := context.WithCancel(running)
		own := fork()
		consumers.Go(func() { b.consume(ctx, own, &stalls) })
		return kill
	}
	kills := []context.CancelFunc{startConsumer(), startConsumer(), startConsumer(), startConsumer()}

	faults := []func(){
		func() { s := inst.Sweepers[rng.IntN(len(inst.Sweepers))]; s.Kill(); s.Restart(t) },
		func() { one := inst.Each[rng.IntN(len(inst.Each))]; one.Kill(); one.Restart(t) },
		func() {
			for _, i := range rng.Perm(len(kills))[:2] {
				kills[i]()
				kills[i] = startConsumer()
			}
		},
		func() { require.NoError(t, inst.Server.Restart(t.Context(), pglocal.ModeImmediate)) },
	}
	for range longtest.Pick(1, 6) {
		for _, i := range rng.Perm(len(faults)) {
			b.awaitProgress(longtest.Pick[int64](20, 60) + rng.Int64N(20))
			faults[i]()
		}
	}
	b.awaitProgress(20)
	stalls.Store(false)
	stopProducers()
	producers.Wait()

	// A repeated entry would still be staged or unacknowledged, so this also waits for any such entry.
	inst.DB.Pool.Reset()
	harness.Eventually(t, 2*timeout, "every entry is booked", func() bool {
		return harness.Value[bool](t, inst.DB, `SELECT NOT EXISTS (SELECT 1 FROM queen.log_staged) AND NOT EXISTS (
			SELECT 1 FROM queen.log_partitions AS p LEFT JOIN queen.log_consumers AS c ON c.partition_id = p.id
			WHERE p.last_offset > COALESCE(c.committed, -1))`)
	})
	stop()
	consumers.Wait()
	b.audit()
	require.Equal(t, []string{tenant}, harness.Value[[]string](t, inst.DB, `SELECT array_agg(DISTINCT tenant_id::text) FROM queen.queues`))
}

// awaitProgress waits until n more transfers are confirmed and n more entries are booked.
func (b *bank) awaitProgress(n int64) {
	b.t.Helper()
	confirmed, applied := b.confirmed.Load()+n, b.applied.Load()+n
	harness.Eventually(b.t, 2*timeout, "the bank works", func() bool {
		return b.confirmed.Load() >= confirmed && b.applied.Load() >= applied
	})
}

// bankRows runs SQL as the application and returns its rows.
func bankRows[T any](b *bank, sql string) []T {
	b.t.Helper()
	ctx := b.t.Context()
	conn, err := pgx.Connect(ctx, b.url+"&default_query_exec_mode=simple_protocol")
	require.NoError(b.t, err)
	defer func() { _ = conn.Close(ctx) }()
	rows, err := conn.Query(ctx, sql)
	require.NoError(b.t, err)
	all, err := pgx.CollectRows(rows, pgx.RowToStructByPos[T])
	require.NoError(b.t, err)
	return all
}

// audit compares the balances and the ledger with the transfers that committed.
func (b *bank) audit() {
	t := b.t
	type booking struct {
		Account  int
		Transfer int64
		Step     int
	}
	stored, balances, due := map[int64]bool{}, map[int]int64{}, map[booking]bool{}
	for _, row := range bankRows[struct{ ID int64 }](b, `SELECT id FROM transfers`) {
		stored[row.ID] = true
	}
	rolledBack := 0
	for id, x := range b.transfers {
		if x.rolledBack {
			rolledBack++
		}
		if !stored[id] {
			require.Zero(t, x.committed, "transfer %d was confirmed", id)
			continue
		}
		require.False(t, x.rolledBack)
		balances[x.source] -= x.amount
		balances[x.target] += x.amount
		for _, e := range x.entries() {
			due[booking{e.Account, id, e.Step}] = true
		}
	}

	newest, steps, late := map[int]int64{}, map[[2]int64]int{}, 0
	for _, e := range bankRows[booking](b, `SELECT account, transfer, step FROM ledger ORDER BY place`) {
		require.True(t, due[e], "%+v is booked twice, or its transfer did not commit", e)
		delete(due, e)
		key := [2]int64{int64(e.Account), e.Transfer}
		require.GreaterOrEqual(t, e.Step, steps[key], "%+v is booked after a later call of its transaction", e)
		steps[key] = e.Step
		if committed := b.transfers[e.Transfer].committed; committed != 0 {
			require.Greater(t, committed, newest[e.Account], "%+v is booked after a transfer that began after its commit", e)
		}
		if e.Transfer < newest[e.Account] {
			late++
		}
		newest[e.Account] = max(newest[e.Account], e.Transfer)
	}
	require.Empty(t, due, "these entries were never booked")
	for _, account := range bankRows[struct {
		ID      int
		Balance int64
	}](b, `SELECT id, balance FROM accounts`) {
		require.Equal(t, balances[account.ID], account.Balance, "account %d", account.ID)
	}
	t.Logf("%d transfers committed and %d rolled back; %d entries were booked behind later transfers; %d acks had lost their lease",
		len(stored), rolledBack, late, b.lostLeases.Load())
}
