package dashboards_test

import (
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"
)

func TestAlertOnASpoolThatWasLeftWithMessages(t *testing.T) {
	t.Parallel()
	r := newRecorder(t)
	app := r.db.Appender(t.Context())
	for _, s := range []struct {
		ago           time.Duration
		pod, instance string
		pending       float64
	}{
		{50 * time.Minute, "left", "a", 7},
		{50 * time.Minute, "", "left-without-kubernetes", 3},
		{50 * time.Minute, "drained-after-a-restart", "b", 7},
		{50 * time.Minute, "back", "c", 7},
		{30 * time.Minute, "drained-after-a-restart", "d", 0},
		{0, "back", "e", 7},
	} {
		series := labels.FromStrings("__name__", "queen_file_buffer_pending", "pod", s.pod, "instance", s.instance)
		_, err := app.Append(0, series, time.Now().Add(-s.ago).UnixMilli(), s.pending)
		require.NoError(t, err)
	}
	require.NoError(t, app.Commit())

	firing := map[string]float64{}
	for _, sample := range r.eval(readAlerts(t)["QueenSpoolLeftBehind"].Expr) {
		firing[sample.Metric.Get("broker")] = sample.F
	}
	require.Equal(t, map[string]float64{"left": 7, "left-without-kubernetes": 3}, firing)
}
