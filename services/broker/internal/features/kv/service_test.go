package kv_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/metric/noop"

	"github.com/queenmq/queen/services/broker/internal/brokertest"
	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/broker/internal/features/kv"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/logtest"
	"github.com/queenmq/queen/services/internal/testing/pgtest"
	"github.com/queenmq/queen/services/internal/wire"
)

func TestMain(m *testing.M) { os.Exit(pgtest.Main(m)) }

var tenant = store.DefaultTenant()

// fakeStore returns preset responses and records its calls.
type fakeStore struct {
	err  error
	ops  string
	page kv.Page
}

func (f *fakeStore) KVApply(_ context.Context, _ uuid.UUID, ops json.RawMessage) (json.RawMessage, error) {
	f.ops = string(ops)
	return json.RawMessage(`[{}]`), f.err
}

func (f *fakeStore) KVTogether(ctx context.Context, tenant uuid.UUID, ops json.RawMessage) (json.RawMessage, error) {
	return f.KVApply(ctx, tenant, ops)
}

func (f *fakeStore) KVList(_ context.Context, _ uuid.UUID, p kv.Page) (json.RawMessage, error) {
	f.page = p
	return json.RawMessage(`{}`), f.err
}

func (f *fakeStore) KVNamespaces(context.Context, sqlcall.Scope) (json.RawMessage, error) {
	return json.RawMessage(`[]`), f.err
}

// quotas is a quota store with one tenant, limited to 100 rows.
type quotas struct{}

func (quotas) Flags(context.Context, ...store.Flag) (map[store.Flag]bool, error) { return nil, nil } //nolint:nilnil // no flag is stored
func (quotas) SetFlags(context.Context, map[store.Flag]bool) error               { return nil }
func (quotas) KVQuotas(context.Context, int) ([]limits.KVQuota, error) {
	limit := int64(100)
	return []limits.KVQuota{{Tenant: tenant, Granted: true, Enabled: true, MaxRows: &limit, KVRows: 99}}, nil
}

func newService(t testing.TB, cfg config.KV, st kv.Store, of limits.QuotaStore) *kv.Service {
	t.Helper()
	return newMeasuredService(t, cfg, 12, st, of, noop.Meter{})
}

// withCalls returns a Service that runs a number of calls for single operations at once.
func withCalls(t testing.TB, calls int, st kv.Store) *kv.Service {
	t.Helper()
	return newMeasuredService(t, config.KV{}, calls, st, noQuotas{}, noop.Meter{})
}

func newMeasuredService(t testing.TB, cfg config.KV, calls int, st kv.Store, of limits.QuotaStore, meter metric.Meter) *kv.Service {
	t.Helper()
	gate := brokertest.Quotas(limits.QuotaConfig{}, of, logtest.New(t))
	require.NoError(t, gate.Start(t.Context()))
	s := kv.New(brokertest.Defaults(cfg), 2*calls, kv.Deps{Store: st, Gate: gate, Meter: meter})
	return s
}

const (
	aPut    = `{"op":"put","ns":"n","key":"k","value":1,"forever":true}`
	aDelete = `{"op":"delete","ns":"n","key":"k"}`
)

func apply(t *testing.T, s *kv.Service, op string) string {
	t.Helper()
	_, err := s.Apply(t.Context(), tenant, json.RawMessage("["+op+"]"))
	if err == nil {
		return ""
	}
	var r *wire.RejectionError
	require.ErrorAs(t, err, &r)
	return r.Code + " " + r.Reason
}

var errExhausted = fmt.Errorf("apply: %w: %w", pgdb.ErrExhausted, context.DeadlineExceeded)

func TestWritesArePausedWhileThePoolIsExhausted(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const exhausted, paused = "kv_unavailable kv_pool_exhausted", "kv_unavailable kv_standalone_paused"
		f := &fakeStore{err: errExhausted}
		s := newService(t, config.KV{}, f, noQuotas{})
		for range 4 {
			require.Equal(t, exhausted, apply(t, s, aPut))
		}
		require.Equal(t, exhausted, apply(t, s, aGet), "reads count as failures but are not paused")
		require.Equal(t, paused, apply(t, s, aPut))
		require.Equal(t, paused, apply(t, s, aDelete))
		require.Equal(t, paused, apply(t, s, aGet+","+aDelete), "a call with a write is one")
		f.err = fmt.Errorf("apply: %w", pgdb.ErrPool) // neither ends nor restarts the pause
		_, err := s.Apply(t.Context(), uuid.New(), json.RawMessage("["+aPut+"]"))
		require.ErrorIs(t, err, pgdb.ErrPool, "another tenant's write reaches the store")
		f.err = errExhausted
		require.Equal(t, exhausted, apply(t, s, aGet))

		f.err = nil
		require.Empty(t, apply(t, s, aGet))
		require.Empty(t, apply(t, s, aPut), "a read that gets a connection ends the pause")

		f.err = errExhausted
		for range 5 {
			require.Equal(t, exhausted, apply(t, s, aPut))
		}
		require.Equal(t, paused, apply(t, s, aPut))
		time.Sleep(time.Second)
		require.Equal(t, exhausted, apply(t, s, aPut), "after a second writes try again")
		require.Equal(t, paused, apply(t, s, aPut), "a write that finds the pool exhausted restarts the pause")
		time.Sleep(time.Second)
		f.err = fmt.Errorf("apply: %w", context.DeadlineExceeded)
		require.Equal(t, "kv_unavailable kv_timeout", apply(t, s, aPut))
		require.Equal(t, "kv_unavailable kv_timeout", apply(t, s, aPut), "a slow database had a connection")
	})
}

// noQuotas is a quota store without any rows.
type noQuotas struct{ quotas }

func (noQuotas) KVQuotas(context.Context, int) ([]limits.KVQuota, error) { return nil, nil }

func TestUnreachableDatabasePausesNothing(t *testing.T) {
	t.Parallel()
	f := &fakeStore{err: fmt.Errorf("apply: %w: refused", pgdb.ErrPool)}
	s := newService(t, config.KV{}, f, noQuotas{})
	for range 7 {
		require.Equal(t, "kv_unavailable connection", apply(t, s, aPut))
	}
}

func TestChargeIsKeptOnlyWhereRowsMayHaveBeenWritten(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		err  error
		kept bool
	}{
		"a success":                      {nil, true},
		"no connection":                  {errExhausted, false},
		"a rejection":                    {&store.KVRequestError{Reason: "kv_bad_ttl"}, false},
		"a failed precondition":          {&store.KVPreconditionError{}, false},
		"an error of the server":         {fmt.Errorf("apply: %w", &pgconn.PgError{Code: "40001"}), false},
		"a statement that was cancelled": {fmt.Errorf("apply: %w", &pgconn.PgError{Code: "57014"}), false},
		"a lost response":                {fmt.Errorf("apply: %w", io.ErrUnexpectedEOF), true},
		"a passed deadline":              {fmt.Errorf("apply: %w", context.DeadlineExceeded), true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := &fakeStore{err: tc.err}
			s := newService(t, config.KV{}, f, quotas{})
			apply(t, s, aPut)
			f.err = nil
			if tc.kept {
				require.Equal(t, "kv_quota_exceeded kv_quota_exceeded", apply(t, s, aPut))
			} else {
				require.Empty(t, apply(t, s, aPut))
			}
			require.Empty(t, apply(t, s, aGet))
			require.Empty(t, apply(t, s, aDelete))
		})
	}
}

func TestPausedWriteIsNotCharged(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := &fakeStore{err: errExhausted}
		s := newService(t, config.KV{}, f, quotas{})
		for range 5 {
			apply(t, s, aPut)
		}
		require.Contains(t, apply(t, s, aPut), "kv_standalone_paused")
		f.err = nil
		require.Empty(t, apply(t, s, aGet))
		require.Empty(t, apply(t, s, aPut), "there is room for one row")
	})
}

func TestPagesAreClampedToTheLimit(t *testing.T) {
	t.Parallel()
	f := &fakeStore{}
	s := newService(t, config.KV{PrefixLimit: 50}, f, noQuotas{})
	page := func(limit string) string { return `{"op":"getPrefix","ns":"n","prefix":"p"` + limit + `}` }
	for _, tc := range [][2]string{
		{page(``), page(`,"limit":50`)},
		{page(`,"limit":50`), page(`,"limit":50`)},
		{page(`,"limit":51`), page(`,"limit":50`)},
		{page(`,"limit":"x"`), page(`,"limit":"x"`)},
		{aGet + "," + page(`,"limit":7`) + "," + page(``), aGet + "," + page(`,"limit":7`) + "," + page(`,"limit":50`)},
	} {
		require.Empty(t, apply(t, s, tc[0]))
		require.JSONEq(t, "["+tc[1]+"]", f.ops)
	}
	for requested, want := range map[int]int{0: 50, 50: 50, 51: 50, 7: 7} {
		_, err := s.List(t.Context(), tenant, kv.Page{Namespace: "n", Limit: requested})
		require.NoError(t, err)
		require.Equal(t, want, f.page.Limit)
	}
	whole := newService(t, config.KV{}, f, noQuotas{})
	require.Empty(t, apply(t, whole, page(``)))
	require.Equal(t, "["+page(``)+"]", f.ops, "what needs no limit passes as it was sent")
}

func TestSlowStatementIsATimeout(t *testing.T) {
	t.Parallel()
	cfg := pgtest.NewConfig(t)
	other := open(t, cfg)
	cfg.StatementTimeout, cfg.ServerEnds = 1500, true // long enough for the calls that are not blocked, which it also limits
	db := open(t, cfg)
	s := newService(t, config.KV{}, kv.Database{DB: db}, noQuotas{})
	require.Empty(t, apply(t, s, aPut))
	require.NoError(t, other.Do(t.Context(), "hold the row", func(ctx context.Context, conn *pgx.Conn) error {
		return pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
			_, err := tx.Exec(ctx, `SELECT FROM queen.kv WHERE key = 'k' FOR UPDATE`)
			require.NoError(t, err)
			require.Equal(t, "kv_unavailable kv_timeout", apply(t, s, aPut))
			require.Empty(t, apply(t, s, aGet), "reads do not wait for row locks")
			return nil
		})
	}))
	require.Empty(t, apply(t, s, aPut))
}

func TestExhaustedPoolIsARejection(t *testing.T) {
	t.Parallel()
	cfg := pgtest.NewConfig(t)
	cfg.PoolSize, cfg.AcquireTimeout = 2, 2*time.Second // it also limits the calls that find a free connection
	db := open(t, cfg)
	s := newService(t, config.KV{}, kv.Database{DB: db}, noQuotas{})
	require.Empty(t, apply(t, s, aPut))
	nested := func(ctx context.Context, _ *pgx.Conn) error {
		return db.Do(ctx, "hold another", func(context.Context, *pgx.Conn) error {
			require.Equal(t, "kv_unavailable kv_pool_exhausted", apply(t, s, aGet))
			return nil
		})
	}
	require.NoError(t, db.Do(t.Context(), "hold one", nested))
	require.Empty(t, apply(t, s, aGet))
}

func open(t testing.TB, cfg pgdb.Config) *pgdb.DB {
	t.Helper()
	db, err := pgdb.Open(context.Background(), cfg)
	require.NoError(t, err)
	t.Cleanup(db.Close)
	return db
}
