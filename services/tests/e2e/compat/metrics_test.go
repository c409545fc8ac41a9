package compat_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	"github.com/stretchr/testify/require"
)

// metrics are the metrics of one service.
type metrics struct {
	scraped map[string]family
	// declared holds the instrument names found in the source, with underscores and without unit or
	// type suffixes. A counter is not exported until its first increment, so this is the only way
	// to see counters of errors and rare events.
	declared []string
}

// metricFamilies is one scrape, by name.
type metricFamilies = map[string]*dto.MetricFamily

type family struct {
	kind dto.MetricType
	// series holds the label names of each series. A histogram without observations shows no
	// labels and adds nothing here.
	series [][]string
}

// lostLabels returns the labels that every series of f has and no series of after has. A
// label of only some series, such as the type of an error, may depend on timing.
func (f family) lostLabels(after family) []string {
	if len(f.series) == 0 || len(after.series) == 0 {
		return nil
	}
	return slices.DeleteFunc(missing(f.series[0], slices.Concat(after.series...)), func(label string) bool {
		return slices.ContainsFunc(f.series, func(labels []string) bool { return !slices.Contains(labels, label) })
	})
}

func newMetrics(s source) metrics {
	s = slices.DeleteFunc(slices.Clone(s), func(file string) bool { return !strings.Contains(file, `/otel/metric"`) })
	m := metrics{scraped: map[string]family{}}
	for _, name := range s.find(`"(queen\.[a-z0-9_.]*[a-z0-9])"`) {
		m.declared = append(m.declared, strings.ReplaceAll(name, ".", "_"))
	}
	return m
}

// add merges one scrape into the earlier ones.
func (m metrics) add(families metricFamilies) {
	for name, f := range families {
		merged := family{kind: f.GetType(), series: m.scraped[name].series}
		for _, series := range f.GetMetric() {
			var labels []string
			for _, label := range series.GetLabel() {
				labels = append(labels, label.GetName())
			}
			if merged.kind != dto.MetricType_HISTOGRAM || series.GetHistogram().GetSampleCount() > 0 {
				merged.series = append(merged.series, labels)
			}
		}
		m.scraped[name] = merged
	}
}

// exports reports whether an instrument of that name would be scraped as the family.
func exports(instrument, family string) bool {
	suffix, ok := strings.CutPrefix(family, instrument)
	return ok && slices.Contains([]string{"", "_bytes", "_seconds", "_milliseconds"}, strings.TrimSuffix(suffix, "_total"))
}

// metricBreaks lists the metrics that are gone, or have lost their type or a label. Some
// events depend on timing, so a declared counter may be absent and a histogram may be empty.
func metricBreaks(before, after metrics) []string {
	var breaks []string
	for _, name := range slices.Sorted(maps.Keys(before.scraped)) {
		was := before.scraped[name]
		is, scraped := after.scraped[name]
		declared := slices.ContainsFunc(after.declared, func(instrument string) bool { return exports(instrument, name) })
		switch lost := was.lostLabels(is); {
		case !scraped && declared && was.kind == dto.MetricType_COUNTER:
		case !scraped:
			breaks = append(breaks, "the metric "+name+" is gone")
		case is.kind != was.kind:
			breaks = append(breaks, fmt.Sprintf("the metric %s has changed from %s to %s", name, was.kind, is.kind))
		case len(lost) > 0:
			breaks = append(breaks, fmt.Sprintf("the metric %s has lost the labels %q", name, lost))
		}
	}
	scraped := slices.Concat(slices.Collect(maps.Keys(before.scraped)), slices.Collect(maps.Keys(after.scraped)))
	for _, instrument := range missing(before.declared, after.declared) {
		if !slices.ContainsFunc(scraped, func(name string) bool { return exports(instrument, name) }) {
			breaks = append(breaks, "the instrument "+instrument+" is gone")
		}
	}
	return breaks
}

func TestPlantedBreaksOfMetricsAreFound(t *testing.T) {
	t.Parallel()
	of := func(instruments string, series ...string) metrics {
		var text strings.Builder
		for _, line := range series {
			kind, sample, _ := strings.Cut(line, " ")
			name, _, _ := strings.Cut(sample, "{")
			fmt.Fprintf(&text, "# TYPE %s %s\n%s 1\n", name, kind, sample)
		}
		parser := expfmt.NewTextParser(model.UTF8Validation)
		families, err := parser.TextToMetricFamilies(strings.NewReader(text.String()))
		require.NoError(t, err)
		m := newMetrics(source{`import "go.opentelemetry.io/otel/metric"; ` + instruments, `attribute.Int("queen.of_a_span", 1)`})
		m.add(families)
		return m
	}
	before := of(`"queen.races" "queen.errors" "queen.pops" "queen.depth"`,
		`counter queen_races_total{}`, `counter queen_pops_total{}`, `gauge queen_depth{}`, `gauge queen_lag{queue="q",group="g"}`, `gauge queen_waits{}`)
	after := of(`"queen.races" "queen.depth"`, `gauge queen_lag{queue="q",tenant="t"}`, `counter queen_waits{}`, `gauge queen_added{}`)
	require.Empty(t, metricBreaks(before, before))
	require.Equal(t, []string{"op"}, family{series: [][]string{{"op", "error"}, {"op"}}}.lostLabels(family{series: [][]string{{"kind"}}}))
	require.Equal(t, []string{
		"the metric queen_depth is gone",
		`the metric queen_lag has lost the labels ["group"]`,
		"the metric queen_pops_total is gone",
		"the metric queen_waits has changed from GAUGE to COUNTER",
		"the instrument queen_errors is gone",
	}, metricBreaks(before, after))
}
