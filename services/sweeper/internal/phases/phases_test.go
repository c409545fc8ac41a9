package phases_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	sdk "go.opentelemetry.io/otel/sdk/metric"

	"github.com/queenmq/queen/services/internal/testing/telemetrytest"
	"github.com/queenmq/queen/services/sweeper/internal/phases"
)

func TestPhasesAreCounted(t *testing.T) {
	t.Parallel()
	reader := sdk.NewManualReader()
	r := phases.New(sdk.NewMeterProvider(sdk.WithReader(reader)).Meter("test"))
	want := map[string]float64{}
	for _, phase := range []string{"fire", "prune", "rollup", "move"} {
		for _, name := range []string{"rows", "phase_skipped", "skip_locked", "cycle"} {
			want["queen.sweeper."+name+" phase="+phase] = 0
		}
	}
	require.Equal(t, want, telemetrytest.Values(t, reader), "all are there before anything happens")

	r.Took(phases.Fire, 2500*time.Microsecond)
	r.Rows(t.Context(), phases.Fire, 30)
	r.Rows(t.Context(), phases.Fire, 1)
	r.Skipped(t.Context(), phases.Prune)
	r.Locked(t.Context(), phases.Rollup)
	for name, value := range map[string]float64{
		"queen.sweeper.cycle phase=fire": 2.5, "queen.sweeper.rows phase=fire": 31, "queen.sweeper.phase_skipped phase=prune": 1,
		"queen.sweeper.skip_locked phase=rollup": 1,
	} {
		want[name] = value
	}
	require.Equal(t, want, telemetrytest.Values(t, reader))
}
