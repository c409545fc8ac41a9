package dbcall_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/internal/pgdb"
)

func sqlState(code string) error {
	return fmt.Errorf("ack: %w", &pgconn.PgError{Severity: "ERROR", Code: code, Message: "m"})
}

func TestDefinite(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		err  error
		want bool
	}{
		"serialization failure":   {sqlState("40001"), true},
		"deadlock":                {sqlState("40P01"), true},
		"lock not available":      {sqlState("55P03"), true},
		"function being replaced": {sqlState("42883"), true},
		"no connection":           {fmt.Errorf("ack: %w", pgdb.ErrPool), true},
		"lost response":           {fmt.Errorf("ack: %w", context.DeadlineExceeded), false},
		"rejected by a procedure": {sqlState("P0001"), false},
		"unique violation":        {sqlState("23505"), false},
		"anything else":           {errors.New("x"), false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			require.Equal(t, c.want, dbcall.Definite(c.err))
		})
	}
}

func TestRetryReadRetriesAfterALostResponse(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for name, c := range map[string]struct {
			err   error
			calls int
		}{
			"timeout":                 {context.DeadlineExceeded, 2},
			"session ended":           {sqlState("57P01"), 2},
			"rejected by a procedure": {sqlState("P0001"), 1},
		} {
			calls := 0
			err := dbcall.RetryRead(t.Context(), time.Now().Add(time.Second), func(context.Context) error {
				if calls++; calls == 1 {
					return c.err
				}
				return nil
			})
			require.Equal(t, c.calls, calls, name)
			require.Equal(t, c.calls == 1, err != nil, name)
		}
	})
}

func TestRetryRepeatsUntilSuccess(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		calls := 0
		err := dbcall.Retry(t.Context(), time.Now().Add(10*time.Second), func(context.Context) error {
			if calls++; calls < 8 {
				return sqlState("40001")
			}
			return nil
		})
		require.NoError(t, err)
		require.Equal(t, 8, calls)
	})
}

func TestRetryStops(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		err    error
		cancel bool
		within time.Duration
	}{
		"at the deadline":       {sqlState("40001"), false, 2 * time.Second},
		"at a permanent error":  {sqlState("P0001"), false, 0},
		"when its context ends": {sqlState("40001"), true, 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				start := time.Now()
				err := dbcall.Retry(ctx, start.Add(2*time.Second), func(context.Context) error {
					if c.cancel {
						cancel()
					}
					return c.err
				})
				require.ErrorIs(t, err, c.err)
				require.LessOrEqual(t, time.Since(start), c.within)
			})
		})
	}
}

func TestPausesGrowToTheirBound(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		never := time.Now().Add(time.Hour)
		for attempt := range 70 {
			start := time.Now()
			require.True(t, dbcall.Pause(t.Context(), attempt, never))
			want := min(dbcall.FirstPause<<min(attempt, 20), dbcall.LastPause)
			require.InEpsilon(t, want, time.Since(start), 0.11)
		}
	})
}

func TestSeriesStopsAfterItsDeadlineOnlyDuringAnOutage(t *testing.T) {
	t.Parallel()
	for cause, want := range map[error]int{nil: 10, sqlState("57014"): 10, sqlState("22023"): 10, pgdb.ErrPool: 1} {
		synctest.Test(t, func(t *testing.T) {
			var series dbcall.RetrySeries
			deadline, calls := time.Now().Add(time.Second), 0
			slow := func(context.Context) error {
				calls++
				time.Sleep(time.Second)
				return cause
			}
			for range 5 {
				require.Equal(t, cause, series.Do(t.Context(), deadline, slow))
				require.Equal(t, cause, series.Read(t.Context(), deadline, slow))
			}
			require.Equal(t, want, calls, cause)
			require.NoError(t, series.Do(t.Context(), time.Now().Add(1), func(context.Context) error { return nil }), "it has time left")
		})
	}
}
