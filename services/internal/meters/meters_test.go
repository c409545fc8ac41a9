package meters_test

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/meters"
	"github.com/queenmq/queen/services/internal/telemetry"
)

func TestInstrumentsAreScrapedAsDeclared(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	tel, err := telemetry.New(ctx, telemetry.Config{})
	require.NoError(t, err)
	meter := tel.Meters.Meter("")

	counter := meters.NewCounter(meter, "t.read", "By", "Read.")
	counter.With("from", "disk").Add(ctx, 2)
	counter.With("from", "cache").FromZero()
	counter.With("from", "nowhere")
	meters.NewAtomic(meter, "t.items", "Items.").With("a", "1", "b", "2").Add(3)
	meters.NewUpDown(meter, "t.open", "", "Open.").Add(ctx, -1)
	meters.NewSeconds(meter, "t.call", "Calls.", 1).With("op", "get").Record(ctx, .5)
	meters.NewHistogram(meter, "t.size", "", "Sizes.", 10).Record(ctx, 11)
	meters.Gauge(meter, "t.age", "s", "Age.", func() float64 { return 1.5 })
	meters.Flag(meter, "t.on", "On.", func() bool { return true })
	meters.Total(meter, "t.sum", "", "Sum.", func() int64 { return 4 })
	meters.Gauges(meter, "t.depth", "", "Depth.", func(observe func(int64, ...string)) { observe(5, "queue", "q") })
	group := meters.NewGroup(meter)
	rows, share := group.Int("t.rows", "", "Rows."), group.Float("t.share", "", "Share.")
	group.Observe(func(_ context.Context, o meters.Observer) {
		o.Int(rows, 6)
		o.Float(share, .25, "of", "rows")
	})

	page := httptest.NewRecorder()
	tel.Handler(slog.New(slog.DiscardHandler)).ServeHTTP(page, httptest.NewRequest(http.MethodGet, "/", nil))
	var series []string
	for line := range strings.Lines(page.Body.String()) {
		if strings.HasPrefix(line, "t_") {
			series = append(series, strings.TrimSpace(line))
		}
	}
	require.ElementsMatch(t, []string{
		`t_read_bytes_total{from="disk"} 2`, `t_read_bytes_total{from="cache"} 0`, `t_items_total{a="1",b="2"} 3`, `t_open -1`,
		`t_call_seconds_bucket{op="get",le="1"} 1`, `t_call_seconds_bucket{op="get",le="+Inf"} 1`, `t_call_seconds_sum{op="get"} 0.5`, `t_call_seconds_count{op="get"} 1`,
		`t_size_bucket{le="10"} 0`, `t_size_bucket{le="+Inf"} 1`, `t_size_sum 11`, `t_size_count 1`,
		`t_age_seconds 1.5`, `t_on 1`, `t_sum_total 4`, `t_depth{queue="q"} 5`, `t_rows 6`, `t_share{of="rows"} 0.25`,
	}, series)
	require.Contains(t, page.Body.String(), "# HELP t_sum_total Sum.\n# TYPE t_sum_total counter\n")
}
