package limits_test

import (
	"context"
	"errors"
	"maps"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"
	sdk "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/logtest"
)

var errFlagsDown = errors.New("database is down")

// fakeFlags stores flags in memory.
type fakeFlags struct {
	mu       sync.Mutex // protects the fields below
	recorded map[store.Flag]bool
	err      error
	during   func() // called in the middle of a read
}

func (f *fakeFlags) Flags(_ context.Context, flags ...store.Flag) (map[store.Flag]bool, error) {
	f.mu.Lock()
	found, err, during := map[store.Flag]bool{}, f.err, f.during
	for _, flag := range flags {
		if on, ok := f.recorded[flag]; ok {
			found[flag] = on
		}
	}
	f.mu.Unlock()
	if during != nil {
		during()
	}
	return found, err
}

func (f *fakeFlags) SetFlags(_ context.Context, flags map[store.Flag]bool) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.err == nil {
		maps.Copy(f.recorded, flags)
	}
	return f.err
}

// record stores a flag as another process would.
func (f *fakeFlags) record(flag store.Flag, on bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.recorded[flag] = on
}

func (f *fakeFlags) fail(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.err = err
}

type modesBundle struct {
	*limits.Modes
	db   *fakeFlags
	log  *logtest.Recorder
	held int // calls of PopsHeld
}

func setupModes(t *testing.T) *modesBundle {
	t.Helper()
	log, lines := logtest.NewRecorder()
	b := &modesBundle{db: &fakeFlags{recorded: map[store.Flag]bool{}}, log: lines}
	b.Modes = limits.NewModes(limits.ModesDeps{Store: b.db, Meter: noop.Meter{}, Logger: log, PopsHeld: func() { b.held++ }})
	return b
}

// runModes calls setup and starts the polling loop. It must be called in a synctest bubble.
func runModes(t *testing.T) *modesBundle {
	t.Helper()
	b := setupModes(t)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- b.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		require.NoError(t, <-done)
	})
	synctest.Wait()
	return b
}

func TestOneStatementReadsTheFlagsOfFollowersToo(t *testing.T) {
	t.Parallel()
	b, reads := setupModes(t), 0
	other := limits.NewFlags(b.db, logtest.New(t), limits.Flag{Key: store.FlagKV, Name: "kv", Default: true})
	b.Lead(other)
	b.db.during = func() { reads++ }
	b.db.record(store.FlagKV, false)
	b.db.record(store.FlagPopMaintenance, true)
	require.NoError(t, b.Read(t.Context()))
	require.Equal(t, []any{1, true, false}, []any{reads, b.PopMaintenance(), other.InForce().On(0)})
}

func TestMaintenanceIsOffByDefault(t *testing.T) {
	t.Parallel()
	b := setupModes(t)
	require.False(t, b.PushMaintenance())
	require.False(t, b.PopMaintenance())
	require.True(t, b.SetPush(t.Context(), true))
	require.True(t, b.PushMaintenance())
	require.False(t, b.PopMaintenance())
	require.True(t, b.SetPop(t.Context(), true))
	require.True(t, b.SetPush(t.Context(), false))
	require.False(t, b.PushMaintenance())
	require.True(t, b.PopMaintenance())
	require.Equal(t, map[store.Flag]bool{store.FlagPushMaintenance: false, store.FlagPopMaintenance: true}, b.db.recorded)
}

func TestStoredFlagsApplyFromTheStart(t *testing.T) {
	t.Parallel()
	b := setupModes(t)
	b.db.record(store.FlagPopMaintenance, true)
	require.NoError(t, b.Read(t.Context()))
	require.True(t, b.PopMaintenance())
}

func TestFlagOfAnotherProcessIsSeenWithinASecond(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := runModes(t)
		b.db.record(store.FlagPushMaintenance, true)
		require.False(t, b.PushMaintenance())
		time.Sleep(limits.FlagsInterval)
		synctest.Wait()
		require.True(t, b.PushMaintenance())
		b.db.record(store.FlagPushMaintenance, false)
		b.Kick()
		b.Kick()
		synctest.Wait()
		require.False(t, b.PushMaintenance(), "a hint triggers an immediate read")
	})
}

func TestOutageIsLoggedOnceAndKeepsTheFlags(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := runModes(t)
		b.SetPop(t.Context(), true)
		b.db.fail(errFlagsDown)
		time.Sleep(10 * limits.FlagsInterval)
		require.True(t, b.PopMaintenance())
		b.db.fail(nil)
		time.Sleep(2 * limits.FlagsInterval)
		require.Equal(t, 1, strings.Count(b.log.String(), "switches cannot be read"), b.log)
		require.Equal(t, 1, strings.Count(b.log.String(), "switches can be read again"), b.log)
	})
}

func TestPopsHeldIsCalledWhenPopMaintenanceStarts(t *testing.T) {
	t.Parallel()
	b := setupModes(t)
	b.SetPush(t.Context(), true)
	require.Zero(t, b.held)
	b.SetPop(t.Context(), true)
	require.Equal(t, 1, b.held)
	require.NoError(t, b.Read(t.Context()))
	require.Equal(t, 1, b.held, "only when something has changed")
	b.SetPop(t.Context(), false)
	require.Equal(t, 1, b.held)
	b.db.record(store.FlagPopMaintenance, true)
	require.NoError(t, b.Read(t.Context()))
	require.Equal(t, 2, b.held, "also by another process")
}

func TestChangeIsLoggedOnceByName(t *testing.T) {
	t.Parallel()
	b := setupModes(t)
	b.db.record(store.FlagPopMaintenance, true)
	for range 3 {
		require.NoError(t, b.Read(t.Context()))
	}
	b.SetPush(t.Context(), true)
	b.SetPop(t.Context(), true)
	require.NoError(t, b.Read(t.Context()))
	require.Equal(t, 2, strings.Count(b.log.String(), "switch changed"), b.log)
	require.Contains(t, b.log.String(), "switch=popMaintenance on=true")
	require.Contains(t, b.log.String(), "switch=pushMaintenance on=true")
}

func TestUnstoredChangeHasNoEffect(t *testing.T) {
	t.Parallel()
	for _, stored := range []bool{false, true} {
		b := setupModes(t)
		require.True(t, b.SetPush(t.Context(), stored))
		b.db.fail(errFlagsDown)
		require.False(t, b.SetPush(t.Context(), !stored))
		require.Equal(t, stored, b.PushMaintenance())
		b.db.fail(nil)
		require.NoError(t, b.Read(t.Context()))
		require.Equal(t, stored, b.PushMaintenance())
	}
}

func TestReadOvertakenByAChangeIsDiscarded(t *testing.T) {
	t.Parallel()
	b := setupModes(t)
	b.db.during = func() {
		b.db.during = nil
		require.True(t, b.SetPop(t.Context(), true))
	}
	require.NoError(t, b.Read(t.Context()))
	require.True(t, b.PopMaintenance())
}

func TestModesAreExportedAsGauges(t *testing.T) {
	t.Parallel()
	reader := sdk.NewManualReader()
	m := limits.NewModes(limits.ModesDeps{
		Store: &fakeFlags{recorded: map[store.Flag]bool{}}, Logger: logtest.New(t),
		Meter: sdk.NewMeterProvider(sdk.WithReader(reader)).Meter("test"),
	})
	m.SetPop(t.Context(), true)
	var rm metricdata.ResourceMetrics
	require.NoError(t, reader.Collect(t.Context(), &rm))
	shown := map[string]int64{}
	for _, m := range rm.ScopeMetrics[0].Metrics {
		shown[m.Name] = m.Data.(metricdata.Gauge[int64]).DataPoints[0].Value
	}
	require.Equal(t, map[string]int64{"queen.maintenance_mode_enabled": 0, "queen.pop_maintenance_mode_enabled": 1}, shown)
}
