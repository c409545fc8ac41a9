package main

import (
	"go/ast"
	"regexp"
	"slices"
	"strings"
)

const metricsPath = "docs/reference/metrics.md"

const metricsIntroduction = `Every service serves Prometheus metrics at ` + "`/metrics`" + ` on its operations port. [Monitoring](../monitoring.md#metrics-and-alerts) says
which ones to watch. A counter with labels may appear only with its first increment.

A metric that is read from the database is the same on every replica, so aggregate it with ` + "`max`" + `. Those of a broker are absent
while the database is down. ` + "`QUEEN_METRICS_MAX_QUEUES`" + ` limits the queues that have series of their own.
`

// metric is an instrument as Prometheus names it.
type metric struct{ name, kind, help, file string }

var (
	instrumentName = regexp.MustCompile(`^queen\.[a-z0-9_.]+$`)
	counterMaker   = regexp.MustCompile(`Counter$|^(NewAtomic|Total|byReason|byOutcome)$`)
	// counterTable matches the names of counters that are declared in a table, where no call shows their kind.
	counterTable = regexp.MustCompile(`^queen\.(dedup|mesh\.hints|process|cluster)\.`)
)

// readMetrics finds each call and each row of a table that has the name of an instrument and a help text.
func readMetrics() (metrics []metric, err error) {
	err = inspectServices(func(file string, n ast.Node) {
		var maker string
		var args []ast.Expr
		switch n := n.(type) {
		case *ast.CallExpr:
			maker, args = calledName(n.Fun), n.Args
		case *ast.CompositeLit:
			args = n.Elts
		}
		if m, ok := newMetric(maker, texts(args)); ok {
			m.file = file
			metrics = append(metrics, m)
		}
	})
	slices.SortStableFunc(metrics, func(a, b metric) int { return strings.Compare(a.name, b.name) })
	return metrics, err
}

func calledName(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.Ident:
		return e.Name
	case *ast.SelectorExpr:
		return e.Sel.Name
	}
	return ""
}

// texts returns the strings among the arguments, and those in the options for a unit and a description.
func texts(args []ast.Expr) (found []string) {
	for _, arg := range args {
		if call, ok := arg.(*ast.CallExpr); ok && slices.Contains([]string{"WithUnit", "WithDescription"}, calledName(call.Fun)) {
			arg = call.Args[0]
		}
		if text, ok := literal(arg); ok {
			found = append(found, text)
		}
	}
	return found
}

func newMetric(maker string, texts []string) (metric, bool) {
	help := slices.IndexFunc(texts, func(text string) bool { return strings.HasSuffix(text, ".") })
	if help < 1 || !instrumentName.MatchString(texts[0]) {
		return metric{}, false
	}
	m := metric{name: strings.ReplaceAll(texts[0], ".", "_"), kind: "gauge", help: texts[help]}
	if maker == "NewSeconds" {
		texts = append(texts, "s")
	}
	for unit, suffix := range map[string]string{"s": "_seconds", "ms": "_milliseconds", "By": "_bytes"} {
		if slices.Contains(texts, unit) && !strings.Contains(m.name, suffix) {
			m.name += suffix
		}
	}
	switch {
	case maker == "NewSeconds" || strings.HasSuffix(maker, "Histogram"):
		m.kind = "histogram"
	case counterMaker.MatchString(maker), maker == "" && counterTable.MatchString(texts[0]):
		m.kind, m.name = "counter", m.name+"_total"
	}
	return m, true
}

func metricsPage() (map[string][]byte, error) {
	metrics, err := readMetrics()
	p := newPage("Metrics", "the instruments in the Go code")
	p.printf("%s", metricsIntroduction)
	for _, section := range []struct {
		title   string
		folders []string
	}{
		{"Broker", []string{"services/broker/"}},
		{"Maintainer", []string{"services/maintainer/"}},
		{"Sweeper", []string{"services/sweeper/"}},
		{"Several services", []string{"services/internal/"}},
	} {
		var rows [][]string
		for _, m := range metrics {
			if slices.ContainsFunc(section.folders, func(folder string) bool { return strings.HasPrefix(m.file, folder) }) {
				rows = append(rows, []string{code(m.name), m.kind, m.help})
			}
		}
		p.printf("\n## %s\n", section.title)
		p.table(slices.CompactFunc(rows, slices.Equal), "Metric", "Type", "Meaning")
	}
	return map[string][]byte{metricsPath: p.Bytes()}, err
}
