package main

import (
	"io"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/compare/internal/probe"
	"github.com/queenmq/queen/services/tests/compare/internal/system"
	"github.com/queenmq/queen/services/tests/compare/internal/workload"
)

func parse(t *testing.T, args string) options {
	t.Helper()
	o, err := parseOptions(strings.Fields(args), io.Discard)
	require.NoError(t, err)
	return o
}

func TestInvalidFlagsAreNamed(t *testing.T) {
	t.Parallel()
	for args, want := range map[string]string{
		"-only many,w9":             `unknown name "w9", choose from ordinary,`,
		"-systems kafka":            `unknown name "kafka", choose from queen,`,
		"-systems queen-b":          "-b-queen",
		"-only many -systems redis": "none of the selected rows",
		"-rounds 0":                 "-rounds",
		"-warmup -1s":               "-warmup",
		"-duration 0":               "-duration",
		"-steady-duration 0":        "-steady-duration",
		"-long-duration 0":          "-long-duration",
		"-divide-partitions 0":      "from 1 to 100",
		"-divide-partitions 101":    "from 1 to 100",
		"-env NAME":                 "NAME=VALUE",
		"-b-env =1":                 "NAME=VALUE",
		"-table keys":               `unknown name "keys", choose from queues,`,
		"-before HEAD -b-queen .":   "either -before or -b-queen",
		"-groups 101":               "from 0 to 100",
		"-balancing queue":          "connection or request",
		"-random":                   "needs -rate",
		"-queues 65":                "-partitions",
		"-snapshot-age -1s":         "-snapshot-age",
		"-auto-ack -single-ack":     "either",
		"-bytes 63":                 "from 64 to",
		"many":                      "-only",
	} {
		_, err := parseOptions(strings.Fields(args), io.Discard)
		require.ErrorContains(t, err, want, args)
	}
	parse(t, "-rounds 1 -warmup 0 -divide-partitions 100 -env NAME= -only Many,few, -groups 100 -bytes 64")
}

func planned(o options) string {
	var steps []string
	for _, s := range o.plan() {
		steps = append(steps, s.Row+"/"+s.System)
	}
	return strings.Join(steps, " ")
}

func TestPlan(t *testing.T) {
	t.Parallel()
	require.Equal(t, "ordinary/river queues24/river batches/river few/river", planned(parse(t, "-systems river -rounds 1")),
		"rows share River's measurement")
	require.Equal(t, "few-quiet/queen few-quiet/queen few-snapshot/queen", planned(parse(t, "-systems queen -only few-snapshot -rounds 2")))
	require.Equal(t, "many/queen many/queen-b many/queen-b many/queen long/queen-b long/queen",
		planned(parse(t, "-systems queen -b-env A=1 -only long -rounds 2")))
	require.NotContains(t, planned(parse(t, "")), rowLong)
	require.Equal(t, "few/queen few/queen-b", planned(parse(t, "-systems queen -before HEAD -only few -rounds 1")))
	require.Equal(t, "kv/queen kv-batches/queen", planned(parse(t, "-table kv -rounds 1")))
	require.Equal(t, "insert/queen send/queen", planned(parse(t, "-table kv -only send -rounds 1")), "a row brings its baseline")
	require.Equal(t, "custom-1/queen custom/queen", planned(parse(t, "-only custom -brokers 2 -rounds 1")))
}

func TestVariablesOfTheServices(t *testing.T) {
	t.Setenv("QUEEN_FORWARDING", "0")
	t.Setenv("PG_URL", "other")
	o := parse(t, "-table broker -only spread,dedup -rounds 1 -broker a -b-broker b")
	require.Equal(t, "spread/queen spread/queen-b pushes/queen pushes/queen-b dedup/queen dedup/queen-b", planned(o))
	require.Contains(t, o.env, "QUEEN_FORWARDING=0")
	require.NotContains(t, o.env, "PG_URL=other")
	require.Empty(t, parse(t, "").env)
	require.Equal(t, []string{"A=1", "B=x=1,y=2"}, parse(t, "-b-env A=1,B=x=1,y=2").envB)
}

func TestQuickChangesOnlyDefaults(t *testing.T) {
	t.Parallel()
	o := parse(t, "-duration 8s -quick")
	require.Equal(t, 8*time.Second, o.duration)
	require.Equal(t, 500*time.Millisecond, o.warmup)
}

func TestRowsAreUniqueAndFollowTheirBaselines(t *testing.T) {
	t.Parallel()
	var earlier []string
	for _, r := range parse(t, "-list").rows {
		require.NotContains(t, earlier, r.name)
		if r.baseline != "" {
			require.Contains(t, earlier, r.baseline, r.name)
		}
		earlier = append(earlier, r.name)
	}
}

func TestReportDividesARowByItsBaseline(t *testing.T) {
	t.Parallel()
	_, out := printed(parse(t, "-only send -rounds 1"), func(s step) *workload.Result {
		return &workload.Result{Rate: map[string]float64{"send": 300, "insert": 400}[s.Row]}
	})
	require.Contains(t, out, "| `send` | throughput against row `insert` | 0.75 |")
}

func TestReportComparesWithOneBroker(t *testing.T) {
	t.Parallel()
	o := parse(t, "-only many-3-request,few300-2-connection,batches-3-request -before HEAD -rounds 1")
	_, out := printed(o, func(s step) *workload.Result {
		if s.Load.Brokers == 1 {
			return &workload.Result{Rate: 100, P99: 5, Postgres: 100, BusiestBroker: 40}
		}
		return &workload.Result{Rate: 90, P99: 4, Postgres: 130, BusiestBroker: 20}
	})
	for _, line := range []string{
		"by request | queen | 90.0 | 4.00 | 130 | | | | | 20.0 |",
		"| `many-3-request` | queen-b | 0.90 | -1.00 | 1.30 | 0.50 |",
		"throughput against row `many-1` | 0.90 | at least 0.8 | OK |",
		"PostgreSQL time per message against row `many-1` | 1.30 | at most 1.25 | MISS |",
		"added p99 in ms against row `few300-1` | -1.00 | at most 3 | OK |",
		"busiest broker's time per message against row `batches-1` | 0.50 | at most 0.55 | OK |",
		"| `many-1` | throughput against queen-b | 1.00 | at least 0.97 | OK |",
	} {
		require.Contains(t, out, line+"\n")
	}
}

// The rows use routes and tables directly, so only running them shows that they still fit Queen.
func TestEveryRowRuns(t *testing.T) {
	longtest.Skip(t)
	t.Chdir("../../..")
	t.Setenv("GOWORK", "") // unlike this module, the services are built in the workspace
	dir := t.TempDir()
	require.NoError(t, system.BuildQueen(t.Context(), ".", dir))
	sys, err := system.Queen(dir, "", nil, t.Logf)
	require.NoError(t, err)
	peers, err := filepath.Abs(".bin/peers")
	require.NoError(t, err)
	sys = system.Installer{Dir: peers, Logf: t.Logf}.Workers(t.Context()).Beside(sys)
	o := parse(t, "-list -systems queen -rounds 1 -warmup 0 -steady-duration 3s -long-duration 3s -snapshot-age 1s -divide-partitions 100 -groups 2")
	// The generated rows differ in little, and all of them would take minutes.
	sample := []string{"few300-5-request", "queues24-3-connection"}
	o.rows = slices.DeleteFunc(o.rows, func(r row) bool { return r.table == tableScaling && !slices.Contains(sample, r.name) })
	o.rows = append(o.rows, parse(t, "-only custom -brokers 2 -queues 2 -groups 2 -batch 1 -auto-ack -no-ids").rows[1])
	r := newReport(o)
	for _, s := range o.plan() {
		t.Run(s.Row, func(t *testing.T) {
			r.options.duration = 3 * (time.Second + s.Load.Delay)
			m := r.measure(t.Context(), sys, s)
			r.Measurements = append(r.Measurements, m)
			require.Empty(t, m.Error)
			require.Empty(t, m.Result.FirstFailure)
		})
	}
}

// printed fills a report with the results that result returns, where nil is a failure.
func printed(o options, result func(step) *workload.Result) (*report, string) {
	r := newReport(o)
	for _, s := range o.plan() {
		m := measurement{step: s, Offered: 100, Version: "1.0", Result: result(s)}
		if m.Result == nil {
			m.Error = "messages lost: 1\nthe log"
		}
		r.Measurements = append(r.Measurements, m)
	}
	var out strings.Builder
	r.print(&out)
	return r, out.String()
}

func TestReportHasMediansAndAims(t *testing.T) {
	t.Parallel()
	r, out := printed(parse(t, "-only many,single,million -systems queen,river -b-env A=1"), func(s step) *workload.Result {
		if s.System == queen {
			return &workload.Result{Rate: []float64{9000, 3000, 4004}[s.Round-1], P99: 12.34, Postgres: 120, Servers: 200, WAL: 700}
		}
		return &workload.Result{Rate: 2000, P99: 12.34, Postgres: 200, Servers: 400, WAL: 1000}
	})
	require.True(t, r.complete())
	for _, line := range []string{
		"partitions | queen | 4,000 (3,000–9,000) | 12.3 (12.3–12.3) | 120 (120–120) | 200 (200–200) | 700 (700–700) | | |",
		"| `many` | 2.00 (1.50–4.50) | 1.00 (1.00–1.00) | 0.60 (0.60–0.60) | 0.50 (0.50–0.50) | 0.70 (0.70–0.70) | | |",
		"| `many` | throughput against river | 2.00 (1.50–4.50) | at least 2.7 | MISS |",
		"| `single` | throughput against river | 2.00 (1.50–4.50) | at least 1.5 | OK |",
		"| `million` | throughput against row `many` | 1.00 (1.00–1.00) | at least 0.85 | OK |",
	} {
		require.Contains(t, out, line+"\n")
	}
}

func TestAimsAgainstAReleaseNeedAnotherBuild(t *testing.T) {
	t.Parallel()
	const rows = "-only ordinary,many -systems queen -rounds 1 "
	result := func(s step) *workload.Result {
		if s.System == queenB {
			return &workload.Result{Rate: 200, P99: 10, Postgres: 200, Servers: 300, Commits: 4, Statements: 5}
		}
		return &workload.Result{Rate: 200, P99: 6, Postgres: 80, Servers: 150, Commits: 1, Statements: 2}
	}
	const ownAim = "| `ordinary` | commits per message | 1.00 | at most 1.2 | OK |\n"
	for _, build := range []string{"-before HEAD", "-b-queen ."} {
		_, out := printed(parse(t, rows+build), result)
		require.Contains(t, out, ownAim)
		for _, line := range []string{
			"| queen-b | 200 | 10.0 | 200 | 300 | | 4.00 | 5.00 |",
			"| `many` | PostgreSQL time per message against queen-b | 0.40 | at most 1.05 | OK |",
			"| `ordinary` | Queen's own time per message against queen-b | 0.70 | at most 0.6 | MISS |",
		} {
			require.Contains(t, out, line+"\n")
		}
	}
	_, out := printed(parse(t, rows+"-b-env A=1"), result)
	require.Contains(t, out, ownAim)
	require.NotContains(t, out, "against queen-b")
}

func TestPeersGetAsManyQueuesAndOneGroup(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]struct{ queues, consumers, rate int }{rowOrdinary: {60, 120, 200}, rowQueues24: {24, 72, 0}} {
		l := parse(t, "-only "+name).rows[0].cell(river).Load
		require.Equal(t, want.queues, l.Queues, name)
		require.Equal(t, want.consumers, l.Consumers, name)
		require.Equal(t, want.rate, l.Rate, name)
		require.LessOrEqual(t, l.Groups, 1, name)
	}
}

func TestReportDividesEachCallByItsPlainStatement(t *testing.T) {
	t.Parallel()
	o := parse(t, "-only calls-1,few -systems queen -before HEAD -rounds 2")
	require.Equal(t, "few/queen few/queen-b calls-1/queen few/queen-b few/queen calls-1/queen", planned(o))
	_, out := printed(parse(t, "-table calls -rounds 1"), func(step) *workload.Result {
		return &workload.Result{Calls: []workload.Call{
			{Name: "push", Procedure: workload.Cost{Postgres: 300, WAL: 900}, Plain: workload.Cost{Postgres: 200, WAL: 600}},
			{Name: "ack", Procedure: workload.Cost{Postgres: 300, WAL: 100}, Plain: workload.Cost{Postgres: 100, WAL: 200}},
		}}
	})
	require.Contains(t, out, "| `calls-1` | push | 300 | 200 | 1.50 | 900 | 600 | 1.50 |\n")
	require.Contains(t, out, "| `calls-20` | all | 600 | 300 | 2.00 | 1,000 | 800 | 1.25 |\n")
	require.NotContains(t, out, "Messages per second")
}

func TestReportHasTheAimsOfWebhooks(t *testing.T) {
	t.Parallel()
	for queries, status := range map[float64]string{41: "1.00 | at most 1 | OK", 41.5: "1.50 | at most 1 | MISS"} {
		_, out := printed(parse(t, "-only webhook-hanging,webhooks-idle -rounds 1"), func(s step) *workload.Result {
			return map[string]*workload.Result{
				"webhook-sdk": {Rate: 1000}, "webhook": {Rate: 800}, "webhook-hanging": {Rate: 680},
				"pops-idle": {Idle: workload.IdleCost{Queries: 40, Postgres: 5, Brokers: 2}}, "webhooks-idle": {Idle: workload.IdleCost{Queries: queries}},
			}[s.Row]
		})
		require.Contains(t, out, "| `webhook` | throughput against row `webhook-sdk` | 0.80 | at least 0.7 | OK |")
		require.Contains(t, out, "| `webhook-hanging` | throughput against row `webhook` | 0.85 | at least 0.9 | MISS |")
		require.Contains(t, out, "| `webhooks-idle` | added queries per second against row `pops-idle` | "+status)
		require.Contains(t, out, "| queen | 40.0 | 5.00 | 2.00 |")
	}
}

func TestReportHasTheAimsOfSQS(t *testing.T) {
	t.Parallel()
	_, out := printed(parse(t, "-table sqs -systems queen,river -rounds 1"), func(s step) *workload.Result {
		if s.System == river {
			return &workload.Result{Rate: 400 * float64(s.Load.Batch)}
		}
		return &workload.Result{Rate: map[string]float64{
			rowSingle: 500, rowSQSSingle: 300, rowSQSBatches: 1000, rowSQSInFlight: 900, rowSQSDelayed: 700, rowSQSFIFO: 800, rowSQSGroups: 680, rowSQSBlocked: 400,
		}[s.Row]}
	})
	for _, line := range []string{
		"| `sqs-single` | throughput against row `single` | 0.60 | at least 0.7 | MISS |",
		"| `sqs-batches` | throughput against river in row `single` | 2.50 | at least 2 | OK |",
		"| `sqs-in-flight` | throughput against row `sqs-batches` | 0.90 | at least 0.8 | OK |",
		"| `sqs-delayed` | throughput against row `sqs-batches` | 0.70 | at least 0.8 | MISS |",
		"| `sqs-fifo-groups` | throughput against row `sqs-fifo` | 0.85 | at least 0.8 | OK |",
		"| `sqs-fifo-blocked` | throughput against row `sqs-fifo` | 0.50 | at least 0.8 | MISS |",
	} {
		require.Contains(t, out, line+"\n")
	}
}

func TestReportHasTheAimsOfWorkers(t *testing.T) {
	t.Parallel()
	o := parse(t, "-table workers -rounds 2")
	const round = "worker-go/queen worker-ts/queen worker-ts/pg-boss worker-py/queen worker-py-async/queen "
	require.Equal(t, round+round+"memory-ts/queen memory-py/queen memory-py-async/queen", planned(o))
	_, out := printed(o, func(s step) *workload.Result {
		if s.System == pgBoss {
			return &workload.Result{Rate: 400, Worker: 30}
		}
		result := &workload.Result{Rate: map[string]float64{rowWorkerGo: 1000, rowWorkerTS: 600, rowWorkerPy: 200, rowWorkerPyAsync: 190}[s.Row]}
		if s.Load.Messages > 0 {
			result.Memory = slices.Repeat([]int64{50 << 20}, workload.MemoryParts)
			result.Memory[0] = 20 << 20
		}
		if s.Row == "memory-py" {
			result.Memory[workload.MemoryParts-1] = 60 << 20
		}
		return result
	})
	for _, line := range []string{
		"| `worker-ts` | throughput against row `worker-go` | 0.60 (0.60–0.60) | at least 0.5 | OK |",
		"| `worker-ts` | throughput against pg-boss | 1.50 (1.50–1.50) | at least 2 | MISS |",
		"| `worker-py` | throughput against row `worker-go` | 0.20 (0.20–0.20) | at least 0.2 | OK |",
		"| `worker-py-async` | throughput against row `worker-go` | 0.19 (0.19–0.19) | at least 0.2 | MISS |",
		"| `memory-ts` | worker's memory, last tenth of the messages against the third | 1.00 | at most 1.1 | OK |",
		"| `memory-py` | worker's memory, last tenth of the messages against the third | 1.20 | at most 1.1 | MISS |",
		"| `memory-py` | queen | 20.0 | 50.0 | 50.0 | 50.0 | 50.0 | 50.0 | 50.0 | 50.0 | 50.0 | 60.0 |",
		"| | pg-boss | 400 (400–400) | | | | | | | 30.0 (30.0–30.0) |",
	} {
		require.Contains(t, out, line+"\n")
	}
}

func TestReportNamesFailures(t *testing.T) {
	t.Parallel()
	r, out := printed(parse(t, "-only few -systems queen,redis -rounds 1"), func(s step) *workload.Result {
		if s.System == redis {
			return nil
		}
		return &workload.Result{Rate: 1, FailedRequests: 2, FirstFailure: "push: 503"}
	})
	require.False(t, r.complete())
	require.Contains(t, out, "| | redis | not measured |")
	require.Contains(t, out, "| at least 0.7 | not measured |")
	require.Contains(t, out, "- `few`, redis, round 1: failed: messages lost: 1\n")
	require.Contains(t, out, "- `few`, queen, round 1: 2 requests failed, the first with push: 503\n")
}

func TestLongRunComparesItsPeriods(t *testing.T) {
	t.Parallel()
	_, out := printed(parse(t, "-only long -systems queen"), func(step) *workload.Result {
		result := &workload.Result{Rate: 100}
		rates := [workload.Periods]float64{100, 100, 80, 120, 105, 95}
		for i := range int64(workload.Periods) {
			upkeep := probe.Upkeep{RetentionBehind: float64(70 - 10*i), PurgeBehind: 3, SegmentVacuums: 2 * i, SidecarVacuums: i}
			size := probe.Size{Database: (10 + i) << 20, Sidecars: i << 20, ServiceMemory: 1 << 20}
			result.Periods = append(result.Periods, workload.Period{
				End: time.Duration(i+1) * time.Minute, Rate: rates[i], Postgres: 150, Servers: 250, Driver: 60, Size: size, Upkeep: upkeep,
			})
		}
		return result
	})
	require.Contains(t, out, "| `long` | queen | 6m0s | 95.0 of 100 | 150 / 250 / 60.0 | 20.0 | 3.00 | 10 / 5 | 15.0 | 5.00 | 1.00 |")
	require.Contains(t, out, "throughput, slowest period against the whole run | 0.80 | at least 0.9 | MISS |")
	require.Contains(t, out, "database size, last period against first | 1.50 | at most 1.1 | MISS |")
	require.Contains(t, out, "purge is behind | 70.0 | at most 60 | MISS |")
}

func TestLongRunTakesItsRateFromMany(t *testing.T) {
	t.Parallel()
	r, _ := printed(parse(t, "-only many -systems queen -b-env A=1"), func(s step) *workload.Result {
		if s.System == queenB {
			return nil
		}
		return &workload.Result{Rate: []float64{9000, 3000, 4000}[s.Round-1]}
	})
	require.Equal(t, 2800, r.longRate(queen))
	m := r.measure(t.Context(), system.System{}, step{cell: cell{System: queenB}, Row: rowLong})
	require.Contains(t, m.Error, "row many, which was not measured")
}

func TestUnavailablePeersAreNamed(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("PATH", t.TempDir())
	o := parse(t, "-only few -systems redis,nats")
	require.ErrorContains(t, run(t.Context(), o), "not everything was measured")

	r := newReport(o)
	_, err := provide(t.Context(), o, r)
	require.NoError(t, err)
	notes := r.notes()
	require.Len(t, notes, 2)
	require.Equal(t, "redis was not measured: put redis-server on the PATH, or micromamba to install it", notes[0])
	require.Regexp(t, `^nats was not measured: .*go install \S+/nats-server/`, notes[1])
	require.FileExists(t, filepath.FromSlash(o.json))

	o = parse(t, "-only few -systems pgmq")
	_, err = provide(t.Context(), o, r)
	require.NoError(t, err)
	require.Contains(t, r.Unavailable[pgmq], "give its SQL file with -pgmq")

	_, err = provide(t.Context(), parse(t, "-table workers -systems pg-boss"), r)
	require.NoError(t, err)
	require.Contains(t, r.Unavailable[pgBoss], "make libraries")

	require.ErrorContains(t, run(t.Context(), parse(t, "-systems queen -queen .")), "has no program named broker or queen-broker")
}
