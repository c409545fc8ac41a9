// Command compare is Queen's benchmark. It puts the same load on Queen and on other message queues
// or another build of Queen, checks every message, and prints throughput, latency and cost as
// Markdown. Run it from the root of the repository with `make compare`. See docs/internals/benchmarks.md.
//
// It exits with 1 if a system could not be measured, and with 2 for invalid flags. A missed aim
// does not change the status.
package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"text/tabwriter"
	"time"

	"github.com/queenmq/queen/services/tests/compare/internal/system"
	"github.com/queenmq/queen/services/tests/compare/internal/workload"
)

func main() {
	o, err := parseOptions(os.Args[1:], os.Stderr)
	switch {
	case errors.Is(err, flag.ErrHelp):
		return
	case errors.Is(err, errUsage):
		os.Exit(2)
	case err != nil:
		progress("compare: %v", err)
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err = run(ctx, o)
	stop()
	if err != nil {
		progress("compare: %v", err)
		os.Exit(1)
	}
}

func progress(format string, args ...any) { fmt.Fprintf(os.Stderr, format+"\n", args...) }

func run(ctx context.Context, o options) error {
	if o.list {
		w := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
		fmt.Fprintln(w, "ROW\tTABLE\tLOAD\tAGAINST")
		for _, r := range o.rows {
			fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", r.name, r.table, r.what, cmp.Or(r.baseline, strings.Join(r.peers, ", ")))
		}
		return w.Flush()
	}
	r := newReport(o)
	// The file is written first, so that a wrong path does not cost a whole run.
	if err := r.save(o.json); err != nil {
		return err
	}
	systems, err := provide(ctx, o, r)
	if err != nil {
		return err
	}
	steps := slices.DeleteFunc(o.plan(), func(s step) bool { return r.Unavailable[s.System] != "" })
	for i, s := range steps {
		progress("%d/%d: round %d, %s, %s", i+1, len(steps), s.Round, s.Row, s.System)
		m := r.measure(ctx, systems[s.System], s)
		if ctx.Err() != nil {
			break
		}
		if m.Result == nil && m.Error == "" {
			continue // skipped
		}
		r.Measurements = append(r.Measurements, m)
		if err := r.save(o.json); err != nil {
			return err
		}
	}
	r.print(os.Stdout)
	switch {
	case ctx.Err() != nil:
		return errors.New("interrupted")
	case !r.complete():
		return errors.New("not everything was measured: see the notes")
	}
	return nil
}

// provide builds, finds or installs the selected systems. It records a peer that is unavailable in
// the report, so that the others still run.
func provide(ctx context.Context, o options, r *report) (map[string]system.System, error) {
	bin, err := filepath.Abs(".bin")
	if err != nil {
		return nil, err
	}
	if o.before != "" {
		progress("building commit %s", o.before)
		o.queenB = filepath.Join(bin, "compare-before")
		if err := system.BuildCommit(ctx, o.before, o.queenB); err != nil {
			return nil, err
		}
	}
	if o.queen == "" && (slices.Contains(o.systems, queen) || o.queenB == "" && slices.Contains(o.systems, queenB)) {
		progress("building Queen")
		o.queen = filepath.Join(bin, "compare-queen")
		if err := system.BuildQueen(ctx, ".", o.queen); err != nil {
			return nil, err
		}
	}
	if o.queenB == "" {
		o.queenB, o.brokerB = o.queen, cmp.Or(o.brokerB, o.broker)
	}
	peers := system.Installer{Dir: filepath.Join(bin, "peers"), Logf: progress}
	systems, workers := map[string]system.System{}, peers.Workers(ctx)
	for _, name := range o.systems {
		// A problem with a flag is an error, and one with the machine makes the peer unavailable.
		var invalid, unavailable error
		switch name {
		case queen:
			systems[name], invalid = system.Queen(o.queen, o.broker, o.env, progress)
			systems[name] = workers.Beside(systems[name])
		case queenB:
			systems[name], invalid = system.Queen(o.queenB, o.brokerB, slices.Concat(o.env, o.envB), progress)
			systems[name] = workers.Beside(systems[name])
		case river:
			systems[name] = system.River()
		case pgmq:
			if o.pgmq == "" {
				systems[name], unavailable = peers.PGMQ(ctx)
			} else {
				systems[name], invalid = system.PGMQ(o.pgmq)
			}
		case redis:
			systems[name], unavailable = peers.Redis(ctx)
		case rabbitmq:
			systems[name], unavailable = peers.RabbitMQ(ctx)
		case nats:
			systems[name], unavailable = peers.NATS(ctx)
		case pgBoss:
			systems[name], unavailable = workers.PGBoss(ctx)
		}
		if err := cmp.Or(ctx.Err(), invalid); err != nil {
			return nil, err
		}
		if unavailable != nil {
			progress("%s is not measured: %v", name, unavailable)
			r.Unavailable[name] = unavailable.Error()
		}
	}
	return systems, r.save(o.json)
}

// longRate returns the rate of row long for a system, or 0 if it has no result for row many. The
// divisor applies because the rate decides how many rows are stored.
func (r *report) longRate(system string) int {
	var rates []float64
	for _, result := range r.results(rowMany, system) {
		rates = append(rates, result.Rate)
	}
	if len(rates) == 0 {
		return 0
	}
	return int(math.Ceil(longShare * median(rates) / float64(r.options.divisor)))
}

func (r *report) measure(ctx context.Context, sys system.System, s step) measurement {
	o, m, window := r.options, measurement{step: s, At: time.Now()}, r.options.steady
	if s.Row == rowLong {
		if s.Load.Rate, window = r.longRate(s.System), o.long; s.Load.Rate == 0 {
			m.Error = "its rate depends on row " + rowMany + ", which was not measured"
			return m
		}
	}
	m.Offered = s.Load.Rate
	err := sys.Run(ctx, s.Load, func(in *system.Instance) error {
		run := workload.Run{Load: s.Load, Queue: in.Queue, Servers: in.Servers, Ordered: sys.Ordered, Warmup: o.warmup, Duration: o.duration}
		if s.Load.Unordered || system.Unordered(s.Load.Feature) {
			run.Ordered = false
		}
		if s.Load.AutoAck {
			run.Ordered = false // without a lease, the response to a later pop can arrive first
		}
		if s.Load.Retention {
			// The broker loads a partition's dedup window at its first pushes, which is not steady state.
			run.Warmup += 2 * time.Duration(s.Load.Partitions) * time.Second / time.Duration(s.Load.Rate)
			run.Duration = window
		}
		if s.Load.Defaults {
			run.Warmup += quietWarmup
		}
		if s.Load.Snapshot {
			run.Warmup = o.snapshot
		}
		if s.Load.IdleGroups > 0 {
			run.Warmup, run.Duration = idleGroupsTimeFactor*o.warmup, idleGroupsTimeFactor*o.duration
		}
		if s.Load.Idle > 0 {
			run.Warmup, run.Duration = idleTimeFactor*o.warmup, idleTimeFactor*o.duration
		}
		if s.Load.Messages > 0 {
			run.Warmup, run.Duration = 0, countedLimit
		}
		result, err := run.Measure(ctx)
		if err == nil {
			m.Version, m.Result = in.Version, &result
		}
		return err
	})
	switch {
	case ctx.Err() != nil:
	case s.System == queenB && errors.Is(err, system.ErrNoSQS):
		progress("  skipped: %v", system.ErrNoSQS)
	case err != nil:
		m.Error = err.Error()
		progress("  failed: %v", err)
	case s.Load.IdleGroups > 0:
		progress("  %s queries per second", number(m.Result.Idle.Queries))
	case m.Result.Calls != nil:
		for _, c := range m.Result.Calls {
			progress("  %s: %s µs per message, plain %s µs", c.Name, number(c.Procedure.Postgres), number(c.Plain.Postgres))
		}
	default:
		r := m.Result
		progress("  %s messages per second, p99 %s ms; per message: PostgreSQL %s µs, all servers %s µs, driver %s µs, WAL %s B, %s commits, %s statements",
			number(r.Rate), number(r.P99), number(r.Postgres), number(r.Servers), number(r.Driver), number(r.WAL), number(r.Commits), number(r.Statements))
	}
	return m
}

// save writes the report as JSON, unless file is empty. It replaces the file in one step.
func (r *report) save(file string) error {
	if file == "" {
		return nil
	}
	r.Aims, r.Scaling = r.evaluate(), r.scaling()
	text, err := json.MarshalIndent(r, "", "  ")
	if err == nil {
		err = os.MkdirAll(filepath.Dir(file), 0o755)
	}
	if err == nil {
		err = os.WriteFile(file+".new", append(text, '\n'), 0o644)
	}
	if err == nil {
		err = os.Rename(file+".new", file)
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", file, err)
	}
	return nil
}
