package dashboards_test

import (
	"maps"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/rulefmt"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

const (
	succeeded = `http_server_request_duration_seconds_count{status_class="2xx"}`
	failed    = `http_server_request_duration_seconds_count{status_class="5xx"}`
	rejected  = `queen_tenant_rejections_total`

	// Besides a value, a series of a state can have ended half an hour ago, or never have existed.
	ended, never = -1, -2
)

// state holds the series of one cell: the value of each gauge, and the rate of each counter.
type state map[string]float64

func healthy(changes state) state {
	s := state{
		`queen_db_pool_max`: 10, `queen_admission_budget`: 8, `queen_sweeper_cycles_total`: 1, `queen_postgres_up`: 1,
		`queen_retention_since_success_seconds`: 5, `queen_retention_cycles_total{outcome="idle"}`: 1,
		`queen_stats_age_seconds{lane="refresh"}`: 5, `queen_dlq_depth`: 0, succeeded: 1000,
	}
	maps.Copy(s, changes)
	return s
}

func allEnded() state {
	s := healthy(nil)
	for series := range s {
		s[series] = ended
	}
	return s
}

func allMissing() []string {
	return []string{"QueenBrokerDown", "QueenRetentionMissing", "QueenStatisticsStale", "QueenSweeperDown"}
}

// record stores an hour of each cell's series. The function that it returns lists the firing alerts by cell.
func record(t *testing.T, cells map[string]state) func(map[string]rulefmt.Rule) map[string][]string {
	t.Helper()
	r, start := newRecorder(t), time.Unix(1_800_000_000, 0)
	app := r.db.Appender(t.Context())
	for cell, s := range cells {
		for text, value := range s {
			series, err := newParser().ParseMetric(text)
			require.NoError(t, err)
			series = labels.NewBuilder(series).Set("cell", cell).Set("instance", "the same in every cell").Labels()
			length := time.Hour
			if value == ended {
				length, value = length/2, 1
			}
			for at := time.Duration(0); at <= length && value != never; at += 30 * time.Second {
				sample := value
				if strings.Contains(text, "_total") || strings.Contains(text, "_count") {
					sample *= at.Seconds()
				}
				_, err = app.Append(0, series, start.Add(at).UnixMilli(), sample)
				require.NoError(t, err)
			}
		}
	}
	require.NoError(t, app.Commit())
	return func(rules map[string]rulefmt.Rule) map[string][]string {
		firing := map[string][]string{}
		for _, name := range slices.Sorted(maps.Keys(rules)) {
			for _, sample := range r.evalAt(rules[name].Expr, start.Add(time.Hour)) {
				cell := sample.Metric.Get("cell")
				firing[cell] = append(firing[cell], name)
			}
		}
		return firing
	}
}

// A cell must raise the same alerts beside another cell as it does alone and without the label.
func TestAlertsOfACellDoNotDependOnOtherCells(t *testing.T) {
	t.Parallel()
	rules := readAlerts(t)
	other := healthy(state{`queen_maintenance_mode_enabled`: 1, `queen_kv_expiry_lag_seconds`: 900, `queen_file_buffer_pending`: 0, failed: 500, rejected: 500})
	for name, c := range map[string]struct {
		state  state
		alerts []string
	}{
		"healthy":                {healthy(nil), nil},
		"old dead letters":       {healthy(state{`queen_dlq_depth`: 50}), nil},
		"keys that just expired": {healthy(state{`queen_kv_expired_not_pruned`: 5}), nil},
		"no broker":              {healthy(state{`queen_admission_budget`: ended}), []string{"QueenBrokerDown"}},
		"never a sweeper":        {healthy(state{`queen_sweeper_cycles_total`: never}), []string{"QueenSweeperDown"}},
		"a stuck sweeper":        {healthy(state{`queen_sweeper_cycles_total`: 0}), []string{"QueenSweeperDown"}},
		"no database":            {healthy(state{`queen_postgres_up`: 0}), []string{"QueenDatabaseDown"}},
		"all targets gone":       {allEnded(), allMissing()},
		"never started":          {state{`up{job="queen-broker"}`: 0}, allMissing()},
		"only skipped cycles": {healthy(state{`queen_retention_cycles_total{outcome="idle"}`: 0, `queen_retention_cycles_total{outcome="skipped"}`: 1}),
			[]string{"QueenRetentionMissing"}},
		"failed writes":                {healthy(state{`queen_push_items_total{status="failed"}`: 1}), []string{"QueenWritesFail"}},
		"failed SQS requests":          {healthy(state{`queen_sqs_requests_total{code="InternalFailure"}`: 1}), []string{"QueenSQSRequestsFail"}},
		"a spool left behind":          {healthy(state{`queen_file_buffer_pending`: ended}), []string{"QueenSpoolLeftBehind"}},
		"failures of an older broker":  {healthy(state{succeeded: 10, failed: 1}), []string{"QueenRequestsFail"}},
		"failures beside a suspension": {healthy(state{succeeded: 10, failed: 1001, rejected: 1000}), []string{"QueenRequestsFail"}},
		"only suspended tenants":       {healthy(state{succeeded: 0, failed: 7.0000001, rejected: 7}), nil},
		"spooled before a suspension":  {healthy(state{`queen_file_buffer_suspended`: 3}), []string{"QueenSpoolHoldsSuspendedTenant"}},
		"a finished split":             {healthy(state{`queen_tenants_suspended{cause="otherCell"}`: 5000, `queen_tenants_suspended{cause="split"}`: 0}), nil},
		"a webhook that has recovered": {healthy(state{`queen_webhook_failing`: ended, `queen_webhooks_unassigned`: 0}), nil},
		"webhooks without a broker":    {healthy(state{`queen_webhooks_unassigned`: 2}), []string{"QueenWebhooksUnassigned"}},
		"a webhook that has moved":     {healthy(state{`queen_webhook_failing{pod="x"}`: 1, `queen_webhook_failing{pod="y"}`: 1}), []string{"QueenWebhookFailing"}},
		"webhooks of two tenants": {healthy(state{`queen_webhook_failing{tenant="x"}`: 1, `queen_webhook_failing{tenant="y"}`: 1}),
			[]string{"QueenWebhookFailing", "QueenWebhookFailing"}},
		"an unfinished split": {healthy(state{`queen_tenants_suspended{cause="split"}`: 1}), []string{"QueenSplitUnfinished"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			require.Equal(t, c.alerts, record(t, map[string]state{"": c.state})(rules)[""])
			firing := record(t, map[string]state{"a": other, "b": c.state})(rules)
			require.Equal(t, c.alerts, firing["b"])
			delete(firing, "b")
			require.Equal(t, map[string][]string{"a": {"QueenMaintenanceMode"}}, firing)
		})
	}
}

func TestCellsWithAndWithoutAName(t *testing.T) {
	t.Parallel()
	rules := readAlerts(t)
	require.Empty(t, record(t, map[string]state{"": allEnded(), "a": healthy(nil)})(rules), "an installation that got its name")
	require.Empty(t, record(t, map[string]state{"": healthy(nil), "x": {`up{job="shop"}`: 1}})(rules), "another product's cell")
	require.Equal(t, map[string][]string{"": {"QueenBrokerDown"}},
		record(t, map[string]state{"": healthy(state{`queen_admission_budget`: ended}), "b": healthy(nil)})(rules))
}

func inspect(t *testing.T, expr string, visit func(parser.Node)) {
	t.Helper()
	parsed, err := newParser().ParseExpr(expr)
	require.NoError(t, err, expr)
	parser.Inspect(parsed, func(n parser.Node, _ []parser.Node) error {
		visit(n)
		return nil
	})
}

func TestEveryAlertKeepsAndNamesTheCell(t *testing.T) {
	t.Parallel()
	for name, rule := range readAlerts(t) {
		require.True(t, strings.HasPrefix(rule.Annotations["summary"], "{{ with $labels.cell }}Cell {{ . }}: {{ end }}"), name)
		inspect(t, rule.Expr, func(node parser.Node) {
			switch n := node.(type) {
			case *parser.AggregateExpr:
				require.NotEqual(t, n.Without, slices.Contains(n.Grouping, "cell"), "%s: %s", name, n)
			case *parser.BinaryExpr:
				if m := n.VectorMatching; m != nil && n.RHS.String() != "vector(1)" {
					require.Equal(t, m.On, slices.Contains(m.MatchingLabels, "cell"), "%s: %s", name, n)
				}
			case *parser.Call:
				require.NotContains(t, []string{"absent", "absent_over_time", "scalar"}, n.Func.Name, name)
			}
		})
	}
}

// requireSelects requires a matcher in every selector of an expression.
func requireSelects(t *testing.T, expr, matcher string) {
	t.Helper()
	inspect(t, expr, func(node parser.Node) {
		if selector, ok := node.(*parser.VectorSelector); ok {
			require.Contains(t, selector.String(), matcher, expr)
		}
	})
}

func TestEveryPanelShowsTheSelectedCell(t *testing.T) {
	t.Parallel()
	for _, d := range readDashboards(t) {
		require.Equal(t, "cell", d.Templating.List[1].Name, d.Title)
		for _, p := range d.Panels {
			for _, target := range p.Targets {
				requireSelects(t, target.Expr, `cell=~"$cell"`)
			}
		}
	}
}

func TestTheChartsAlertsCoverOnlyItsCell(t *testing.T) {
	t.Parallel()
	const helm = repository + ".bin/helm"
	if _, err := os.Stat(helm); err != nil && os.Getenv("CI") == "" {
		t.Skip("needs Helm, which make deploy-test builds")
	}
	text, err := exec.CommandContext(t.Context(), helm, "template", repository+"charts/queen", "--show-only", "templates/monitoring/prometheusrule.yaml",
		"--api-versions", "monitoring.coreos.com/v1/PrometheusRule", "--set", "database.existingSecret=x,cell=b,monitoring.prometheusRule.enabled=true").CombinedOutput()
	require.NoError(t, err, "%s", text)
	_, spec, _ := strings.Cut(string(text), "\nspec:\n")
	rules := parseAlerts(t, []byte(spec))
	for name, original := range readAlerts(t) {
		requireSelects(t, rules[name].Expr, `cell="b"`)
		require.Equal(t, original.Annotations["summary"], rules[name].Annotations["summary"])
	}

	down := healthy(state{`queen_postgres_up`: 0})
	require.Empty(t, record(t, map[string]state{"a": allEnded(), "b": healthy(nil)})(rules))
	require.Equal(t, map[string][]string{"b": {"QueenDatabaseDown"}}, record(t, map[string]state{"a": down, "b": down})(rules))
	require.Equal(t, map[string][]string{"b": allMissing()}, record(t, map[string]state{"a": healthy(nil)})(rules))
}

func TestASplitRaisesNoAlertButItsOwn(t *testing.T) {
	t.Parallel()
	i := install(t)
	i.awaitCalm(t)
	_, err := i.DB.Pool.Exec(t.Context(), `SELECT queen.tenants_suspend_v1(ARRAY[$1::UUID], 'split')`, harness.Tenant())
	require.NoError(t, err)
	harness.Eventually(t, soon, "rejected pushes are scraped", func() bool {
		require.Equal(t, http.StatusServiceUnavailable, i.Post(t, "/api/v1/push", `{"items":[{"queue":"orders","payload":1}]}`).Status)
		return len(i.eval(`rate(`+failed+`[5m]) > 0`)) > 0
	})
	// Until the new series has a few samples, its rate is a rough estimate.
	harness.Eventually(t, soon, "the rejections are no failures", func() bool { return len(i.eval(i.alerts["QueenRequestsFail"])) == 0 })
	i.awaitAlert(t, "QueenSplitUnfinished")
}
