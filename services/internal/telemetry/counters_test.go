package telemetry_test

import (
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/attribute"

	"github.com/queenmq/queen/services/internal/telemetry"
)

func TestCountersExportTheirValues(t *testing.T) {
	t.Parallel()
	tel := newTelemetry(t)
	things, err := telemetry.NewCounters(tel.Meters.Meter("m"), "queen.things", "Things by colour.")
	require.NoError(t, err)
	red, blue := things.With(attribute.String("colour", "red")), things.With(attribute.String("colour", "blue"))
	plain, err := telemetry.NewCounters(tel.Meters.Meter("m"), "queen.others", "Others.")
	require.NoError(t, err)
	plain.With()

	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() { red.Add(2) })
	}
	blue.Add(0)
	wg.Wait()
	shown := scrape(t, tel).Body.String()
	require.Contains(t, shown, "# HELP queen_things_total Things by colour.\n# TYPE queen_things_total counter\nqueen_things_total{colour=\"red\"} 16\n")
	require.NotContains(t, shown, `colour="blue"`)
	require.Contains(t, shown, "\nqueen_others_total 0\n")

	blue.Add(1)
	require.Contains(t, scrape(t, tel).Body.String(), "queen_things_total{colour=\"blue\"} 1\nqueen_things_total{colour=\"red\"} 16\n")

	_, err = telemetry.NewCounters(tel.Meters.Meter("m"), "no name", "")
	require.ErrorContains(t, err, "create the counter no name")
}
