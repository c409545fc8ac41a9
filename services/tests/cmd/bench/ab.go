package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"time"
)

// abPoll is the long-poll timeout in an A/B run. Every block ends with one pop
// that times out, so a short timeout keeps the blocks of a round close together.
const abPoll = 250 * time.Millisecond

// abOptions say how the B sides differ from side A.
type abOptions struct {
	broker string     // binary of the B sides; empty: the same as side A
	envs   [][]string // additional variables, one list per B side
}

func (o *abOptions) flags(fs *flag.FlagSet) {
	fs.Func("b-broker", "A/B: `path` of the broker binary of side B", func(path string) (err error) {
		o.broker, err = exec.LookPath(path)
		return err
	})
	fs.Func("b-env", "A/B: `variables` of side B, as NAME=VALUE[,NAME=VALUE]; each use of the flag adds one side", func(list string) error {
		env := strings.Split(list, ",")
		if slices.ContainsFunc(env, func(v string) bool { return strings.Index(v, "=") < 1 }) {
			return errors.New("want NAME=VALUE[,NAME=VALUE]")
		}
		o.envs = append(o.envs, env)
		return nil
	})
}

func (o abOptions) enabled() bool { return o.broker != "" || len(o.envs) > 0 }

// abSide is one configuration of the broker.
type abSide struct {
	name   string
	broker string
	env    []string
}

// sides returns side A, followed by the B sides.
func (o abOptions) sides() []abSide {
	sides := []abSide{{name: "A"}}
	if len(o.envs) == 0 && o.enabled() {
		return append(sides, abSide{name: "B", broker: o.broker})
	}
	for _, env := range o.envs {
		sides = append(sides, abSide{name: "B " + strings.Join(env, ","), broker: o.broker, env: env})
	}
	return sides
}

// abLoad is the load of a row in an A/B run.
type abLoad struct {
	spec stackSpec
	// prepare fills the database of one side and returns a constructor of its
	// closed-loop load.
	prepare func(ctx context.Context, b *bench, s *stack) (func() runner, error)
	// open is the open-loop load; nil if the row has none.
	open *flow
}

// abFlow runs f in a closed loop with at most outstanding unacknowledged
// messages, and in an open loop if f has a rate. setup may be nil.
func abFlow(c stackSpec, f flow, outstanding int64, setup func(context.Context, *stack) error) abLoad {
	l := abLoad{spec: c}
	if f.rate > 0 {
		l.open = &f
	}
	closed := f
	closed.rate, closed.outstanding = 0, outstanding
	l.prepare = func(ctx context.Context, _ *bench, s *stack) (func() runner, error) {
		if setup != nil {
			if err := setup(ctx, s); err != nil {
				return nil, err
			}
		}
		load, err := newWorkload(f.shape)
		return func() runner { return closed.prepare(s, load) }, err
	}
	return l
}

// abOnly describes the loads that have no row with targets, because `make compare` measures them.
var abOnly = map[string]string{
	"w2e":            "w2 end to end, pops of up to 1000, ack/batch",
	"w1":             "one message per request, 64 pushers, 8 partitions, pops of up to 100, ack/batch",
	"w4":             "100 messages over 100 of 100,000 partitions per request, random, pops over 64 partitions",
	"three":          "w1 on three brokers, used round-robin by each client",
	"three-balanced": "w1 on three brokers behind a per-request load balancer",
}

// threeRate is the open-loop rate with three brokers. It is well below their capacity.
const threeRate = 3000

// abRows are the rows of an A/B run. Apart from those in abOnly, they have the names and loads of
// the rows in the tables.
func abRows(o options) []row {
	sc, one := o.scale, brokerSpec(1)
	at := func(f flow, rate float64) flow {
		f.rate = sc.rate(rate)
		return f
	}
	w4 := sc.w4Flow()
	makePartitions := func(ctx context.Context, s *stack) error {
		return s.makePartitions(ctx, w4.shape.Queue, w4.shape.Partitions)
	}
	balanced := w1Flow()
	balanced.balanced = true
	return []row{
		abRow("w2e", false, abFlow(one, at(w2eFlow(), w2Rate), w2Outstanding, nil)),
		abRow("w1", false, abFlow(one, at(w1Flow(), w1Rate), w1Outstanding, nil)),
		abRow("w1s", false, abFlow(one, at(w1SingleFlow(w1Partitions), w1SingleRate), abSingleOutstanding, nil)),
		abRow("w4", false, abFlow(one, w4, w4Outstanding, makePartitions)),
		abRow("three", true, abFlow(brokerSpec(3), at(w1Flow(), threeRate), w1Outstanding, nil)),
		abRow("three-balanced", true, abFlow(brokerSpec(3), at(balanced, threeRate), w1Outstanding, nil)),
		abRow("dedup", true, abLoad{spec: one, prepare: abDedup}),
		abRow("big-segments", true, abLoad{spec: one, prepare: abBigSegments}),
		abRow("kv", true, abLoad{spec: stackSpec{brokers: 1, env: unlimited}, prepare: abKV}),
		abRow("custom", true, abFlow(one, o.custom.flow(), o.custom.outstanding(), nil)),
	}
}

// abSingleOutstanding bounds the backlog of w1s, which drains slowly after each block.
const abSingleOutstanding = 1000

// outstanding allows a backlog of a few pops per consumer.
func (c custom) outstanding() int64 {
	return int64(max(abSingleOutstanding, 10*c.Consumers*c.PopBatch))
}

func abDedup(ctx context.Context, b *bench, s *stack) (func() runner, error) {
	if err := b.makeHistory(ctx, s); err != nil {
		return nil, err
	}
	f := dedupFlow()
	load, err := newWorkload(f.shape)
	return func() runner { return f.prepare(s, load) }, err
}

func abBigSegments(ctx context.Context, b *bench, s *stack) (func() runner, error) {
	big := &backlog{queue: bigQueue, total: int64(segmentPartitions * b.scale.Segment)}
	return func() runner { return big.next(s.addrs()) }, b.pushBigSegments(ctx, s)
}

func abKV(ctx context.Context, b *bench, s *stack) (func() runner, error) {
	load := &kvLoad{ns: kvNamespace, keys: b.scale.Keys, ops: 1, clients: kvClients}
	return func() runner { return load.prepare(s) }, s.seedKeys(ctx, []string{kvNamespace}, b.scale.Keys)
}

func abRow(name string, extra bool, l abLoad) row {
	run := func(ctx context.Context, b *bench, out *outcome) error {
		sides := b.opts.ab.sides()
		specs := make([]stackSpec, len(sides))
		for i, x := range sides {
			specs[i] = l.spec
			specs[i].binary, specs[i].env = x.broker, slices.Concat(l.spec.env, x.env)
		}
		return b.testbed.withStacks(ctx, specs, func(stacks []*stack) error { return b.runAB(ctx, out, l, sides, stacks) })
	}
	return row{name: name, what: cmp.Or(abOnly[name], "A/B of the load of row "+name), extra: extra, run: run}
}

// runAB alternates the sides, first in the open loop, if there is one, and then
// in the closed loop, which leaves tables of different sizes behind.
func (b *bench) runAB(ctx context.Context, out *outcome, l abLoad, sides []abSide, stacks []*stack) error {
	var closed []variant
	for i, s := range stacks {
		newRun, err := l.prepare(ctx, b, s)
		if err != nil {
			return fmt.Errorf("%s: %w", sides[i].name, err)
		}
		closed = append(closed, variant{sides[i].name, s, newRun})
	}
	if l.open != nil {
		got, err := b.openLoopAB(ctx, *l.open, sides, stacks)
		if err != nil {
			return err
		}
		out.addAB(fmt.Sprintf("at %.0f/s", l.open.rate), sides, got)
	}
	got, err := b.alternate(ctx, closed...)
	if err != nil {
		return err
	}
	out.addAB("closed loop", sides, got)
	return nil
}

// openLoopAB limits the driver's processors for the reason given at endToEnd.
func (b *bench) openLoopAB(ctx context.Context, f flow, sides []abSide, stacks []*stack) ([][]block, error) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(b.scale.DriverProcs))
	var flows []side
	for i, s := range stacks {
		flows = append(flows, side{sides[i].name + ", open loop", s, f})
	}
	return b.compare(ctx, flows...)
}

// addAB adds the values of side A and the ratio of each B side to A, round by round.
func (o *outcome) addAB(loop string, sides []abSide, blocks [][]block) {
	o.addFailures(blocks...)
	for _, m := range []struct {
		name, unit string
		read       func(block) float64
	}{
		{"throughput", "/s", block.rate},
		{"server CPU", "µs each", block.serverCPU},
		{"p99", "ms", block.p99},
	} {
		o.addInfo(fmt.Sprintf("%s, %s: A", loop, m.name), m.unit, each(blocks[0], m.read))
		for i := 1; i < len(sides); i++ {
			o.addInfo(fmt.Sprintf("%s, %s: %s", loop, m.name, sides[i].name), "× A", ratios(blocks[i], blocks[0], m.read))
		}
	}
}
