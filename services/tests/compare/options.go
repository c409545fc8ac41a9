package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"
)

// maxDivisor leaves the rows with 10,000 partitions as many as one pop takes.
const maxDivisor = 100

type options struct {
	rows    []row
	systems []string
	list    bool

	rounds, divisor                int
	warmup, duration, steady, long time.Duration
	snapshot                       time.Duration // the warm-up beside an open snapshot

	queen, queenB   string   // directories of binaries
	broker, brokerB string   // binaries that replace the brokers in those directories
	before          string   // the commit from which queenB is built
	env, envB       []string // NAME=VALUE
	pgmq, json      string   // files
}

// errUsage means that the flag package has already printed the problem.
var errUsage = errors.New("invalid flags")

func parseOptions(args []string, stderr io.Writer) (options, error) {
	var o options
	flags := flag.NewFlagSet("compare", flag.ContinueOnError)
	flags.SetOutput(stderr)
	only := flags.String("only", "", "comma-separated `rows` to run (default: those of the table, without "+rowLong+")")
	table := flags.String("table", "", "the `set` of rows to run or list, of "+strings.Join(tableNames(), ", ")+" (default: run the first, list all)")
	quick := flags.Bool("quick", false, "change the defaults to -warmup 500ms -duration 3s -steady-duration 1m")
	systems := flags.String("systems", "", "comma-separated `systems` to run, of "+strings.Join(systemNames, ", ")+" (default: all)")
	flags.BoolVar(&o.list, "list", false, "describe the rows and exit")
	flags.IntVar(&o.rounds, "rounds", 3, "measurements of each row and system")
	flags.DurationVar(&o.warmup, "warmup", 3*time.Second, "time under load before each measured window")
	flags.DurationVar(&o.duration, "duration", 8*time.Second, "length of each measured window")
	// Five minutes hold one checkpoint, and one vacuum of the sidecar.
	flags.DurationVar(&o.steady, "steady-duration", 5*time.Minute, "length of the one window of row "+rowSteady)
	flags.DurationVar(&o.long, "long-duration", 30*time.Minute, "length of the one window of row "+rowLong)
	flags.DurationVar(&o.snapshot, "snapshot-age", 10*time.Minute, "time under load before the one window of the rows beside an old snapshot")
	flags.IntVar(&o.divisor, "divide-partitions", 1, "divide counts of 10,000 and more partitions or stored items by this `number`, for a quick trial")
	flags.StringVar(&o.queen, "queen", "", "`directory` with Queen's broker, maintainer and sweeper (default: build the working tree)")
	flags.StringVar(&o.queenB, "b-queen", "", "`directory` with the binaries of a second Queen, "+queenB+", which alternates with the first")
	flags.StringVar(&o.broker, "broker", "", "`path` of a binary that replaces Queen's broker")
	flags.StringVar(&o.brokerB, "b-broker", "", "`path` of a binary that replaces the broker of "+queenB+", which it adds")
	flags.StringVar(&o.before, "before", "", "`commit` to build and run as "+queenB)
	flags.Func("env", "`NAME=VALUE` for the services of both Queens; may be repeated", addVariable(&o.env))
	flags.Func("b-env", "`NAME=VALUE` for "+queenB+" only, which it adds if there is no -b-queen; may be repeated", addVariable(&o.envB))
	flags.StringVar(&o.pgmq, "pgmq", "", "the SQL `file` that installs pgmq (default: download it from PyPI)")
	flags.StringVar(&o.json, "json", ".bin/compare.json", "`file` for all measurements; empty for none")
	custom := customFlags(flags)
	if err := flags.Parse(args); err != nil {
		return o, errors.Join(errUsage, err)
	}
	given := map[string]bool{}
	flags.Visit(func(f *flag.Flag) { given[f.Name] = true })
	if *quick && !given["warmup"] {
		o.warmup = 500 * time.Millisecond
	}
	if *quick && !given["duration"] {
		o.duration = 3 * time.Second
	}
	if *quick && !given["steady-duration"] {
		o.steady = time.Minute
	}
	switch {
	case flags.NArg() > 0:
		return o, fmt.Errorf("unexpected argument %q: select rows with -only", flags.Arg(0))
	case o.before != "" && o.queenB != "":
		return o, errors.New("give either -before or -b-queen")
	case *table != "" && !slices.Contains(tableNames(), *table):
		return o, fmt.Errorf("-table: unknown name %q, choose from %s", *table, strings.Join(tableNames(), ", "))
	case o.rounds < 1:
		return o, errors.New("-rounds must be at least 1")
	case o.warmup < 0 || o.snapshot < 0:
		return o, errors.New("-warmup and -snapshot-age must not be negative")
	case o.duration <= 0 || o.steady <= 0 || o.long <= 0:
		return o, errors.New("-duration, -steady-duration and -long-duration must be positive")
	case o.divisor < 1 || o.divisor > maxDivisor:
		return o, fmt.Errorf("-divide-partitions must be from 1 to %d", maxDivisor)
	}
	if *table != "" && *table != tables[0].name && *table != tableScaling && *table != tableConditions {
		o.env = append(inherited(), o.env...)
	}
	customLoad, err := custom()
	if err != nil {
		return o, err
	}
	if err := o.selectRows(allRows(o.divisor, customLoad), *table, *only); err != nil {
		return o, err
	}
	return o, o.selectSystems(*systems)
}

// nextVariable matches a comma that starts another variable, and not one inside a value.
var nextVariable = regexp.MustCompile(`,([A-Z][A-Z0-9_]*=)`)

func addVariable(env *[]string) func(string) error {
	return func(setting string) error {
		if name, _, ok := strings.Cut(setting, "="); !ok || name == "" {
			return errors.New("want NAME=VALUE")
		}
		*env = append(*env, strings.Split(nextVariable.ReplaceAllString(setting, "\x00$1"), "\x00")...)
		return nil
	}
}

// parseNames splits a comma-separated list, replaces aliases, and rejects names that are not allowed.
func parseNames(flag, list string, allowed []string) ([]string, error) {
	names := strings.Fields(strings.ToLower(strings.ReplaceAll(list, ",", " ")))
	for _, name := range names {
		if !slices.Contains(allowed, name) {
			return nil, fmt.Errorf("%s: unknown name %q, choose from %s", flag, name, strings.Join(allowed, ", "))
		}
	}
	return names, nil
}

func tableNames() (names []string) {
	for _, t := range tables {
		names = append(names, t.name)
	}
	return names
}

// selectRows selects the listed rows of any table, or else a whole table, with their baselines.
func (o *options) selectRows(rows []row, table, list string) error {
	allowed := make([]string, len(rows))
	for i, r := range rows {
		allowed[i] = r.name
	}
	names, err := parseNames("-only", list, allowed)
	if len(names) == 0 {
		for _, r := range rows {
			inTable := r.table == cmp.Or(table, tables[0].name)
			if o.list && (inTable || table == "") || inTable && r.name != rowLong {
				names = append(names, r.name)
			}
		}
	}
	for _, r := range slices.Backward(rows) { // a baseline can have an earlier one
		if slices.Contains(names, r.name) {
			names = append(names, r.baseline)
		}
	}
	o.rows = slices.DeleteFunc(rows, func(r row) bool { return !slices.Contains(names, r.name) })
	return err
}

func (o *options) selectSystems(list string) error {
	names, err := parseNames("-systems", list, systemNames)
	if err != nil {
		return err
	}
	second := o.before != "" || o.queenB != "" || o.brokerB != "" || len(o.envB) > 0
	if slices.Contains(names, queenB) && !second {
		return errors.New("-systems: " + queenB + " needs -before, -b-queen, -b-broker or -b-env")
	}
	for _, name := range systemNames {
		selected := len(names) == 0 || slices.Contains(names, name)
		if name == queenB {
			selected = second
		}
		if selected && slices.ContainsFunc(o.rows, func(r row) bool { return slices.Contains(r.systems(), name) }) {
			o.systems = append(o.systems, name)
		}
	}
	if len(o.systems) == 0 {
		return errors.New("none of the selected rows runs one of the selected systems: see -list")
	}
	return nil
}

// step is one measurement to take.
type step struct {
	cell
	Round int    `json:"round"`
	Row   string `json:"row"` // the first row that needs it
}

// plan returns the measurements in order. Each round runs every row, so that a slow phase of the
// machine affects all systems alike.
func (o options) plan() []step {
	var steps []step
	for round := 1; round <= o.rounds; round++ {
		planned := map[cell]bool{}
		for _, r := range o.rows {
			// These rows take minutes, so they run once. In the last round, longRate has every result of many.
			if (r.load.Retention || r.load.Snapshot || r.load.Messages > 0) && round < o.rounds {
				continue
			}
			systems := r.systems()
			if round%2 == 0 && len(systems) > 1 { // the two Queens take turns at going first
				systems[0], systems[1] = systems[1], systems[0]
			}
			for _, name := range systems {
				if c := r.cell(name); slices.Contains(o.systems, name) && !planned[c] {
					planned[c] = true
					steps = append(steps, step{c, round, r.name})
				}
			}
		}
	}
	return steps
}

// tuning matches the variables that tune the services. It leaves out those that could lead them to
// another database, and those of authentication.
var tuning = regexp.MustCompile(`^((QUEEN|DB|POP|DEFAULT|RETENTION|PARTITION|STATS|METRICS|LOG|OTEL)_|GO(GC|MEMLIMIT|MAXPROCS|DEBUG)=)`)

// inherited returns the variables that the services take from the environment with the tables of `make bench`.
func inherited() []string {
	return slices.DeleteFunc(os.Environ(), func(setting string) bool { return !tuning.MatchString(setting) })
}
