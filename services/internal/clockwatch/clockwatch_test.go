package clockwatch

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

type fakeStore struct {
	offset, takes time.Duration
	ahead, scans  int
}

func (s *fakeStore) RepairGroupTimes(context.Context, int) (int, time.Time, error) {
	return 0, time.Now().Add(s.offset), nil
}

func (s *fakeStore) RepairDeadlines(_ context.Context, limit int, _ time.Time) (int, error) {
	time.Sleep(s.takes)
	rows := min(s.ahead, limit)
	s.ahead -= rows
	s.scans++
	return rows, nil
}

func TestScansAreRareUntilTheClockGoesBack(t *testing.T) {
	t.Parallel()
	for takes, pause := range map[time.Duration]time.Duration{time.Second: pauseFactor * time.Second, time.Minute: maxPause} {
		synctest.Test(t, func(t *testing.T) {
			s := &fakeStore{takes: takes}
			w := &Watch{Store: s, Log: slog.New(slog.DiscardHandler)}
			scansAfter := func(d time.Duration) int {
				time.Sleep(d)
				s.scans = 0
				require.NoError(t, w.Check(t.Context()))
				return s.scans
			}
			require.Equal(t, 1, scansAfter(0))
			for range 12 {
				require.Equal(t, 1, scansAfter(pause))
			}
			require.Zero(t, scansAfter(pause-3*tick))
			s.offset -= maxDrift
			require.Zero(t, scansAfter(tick))

			s.offset -= maxDrift + 1
			s.ahead = 2*stepRows - 1
			require.Equal(t, 2, scansAfter(tick))
			require.Zero(t, s.ahead)
			require.Equal(t, 1, scansAfter(tick), "for the rows that were locked")
		})
	}
}
