package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/queenmq/queen/services/tests/internal/process"
)

const (
	// beforeBinary is the key of the earlier broker in testbed.binaries.
	beforeBinary = "broker-before"
	beforeShare  = 0.95 // of the earlier broker's throughput
)

// beforeRows compare the broker with that of the commit given by -before.
func beforeRows(o options) []row {
	if o.before == "" {
		return nil
	}
	w4 := o.scale.w4Flow()
	makePartitions := func(ctx context.Context, s *stack) error {
		return s.makePartitions(ctx, w4.shape.Queue, w4.shape.Partitions)
	}
	return []row{
		{name: "w1-before", what: "w1 in a closed loop, and idle pops, against commit " + o.before, run: runBefore(w1Flow(), w1Outstanding, nil)},
		{name: "w4-before", what: "w4 in a closed loop, and idle pops, against commit " + o.before, run: runBefore(w4, w4Outstanding, makePartitions)},
	}
}

func runBefore(f flow, outstanding int64, setup func(context.Context, *stack) error) func(context.Context, *bench, *outcome) error {
	load := abFlow(brokerSpec(1), f, outstanding, setup)
	return func(ctx context.Context, b *bench, out *outcome) error {
		earlier := load.spec
		earlier.binary = b.testbed.binaries[beforeBinary]
		return b.testbed.withStacks(ctx, []stackSpec{load.spec, earlier}, func(stacks []*stack) error {
			names := []string{"now", "before"}
			var variants []variant
			for i, s := range stacks {
				newRun, err := load.prepare(ctx, b, s)
				if err != nil {
					return fmt.Errorf("%s: %w", names[i], err)
				}
				variants = append(variants, variant{names[i], s, newRun})
			}
			got, err := b.alternate(ctx, variants...)
			if err != nil {
				return err
			}
			queries, err := b.idleQueries(ctx, stacks, f.shape.Queue)
			if err != nil {
				return err
			}
			out.addFailures(got...)
			out.add("throughput, now/before", "", ratios(got[0], got[1], block.ackRate), atLeast(beforeShare))
			out.add("queries of idle pops, now/before", "", []float64{queries[0] / queries[1]}, atMost(idleQueriesLimit))
			for i, name := range names {
				out.addInfo("throughput, "+name, "msg/s", each(got[i], block.ackRate))
				out.addInfo("server CPU, "+name, "µs/msg", each(got[i], block.serverCPU))
				out.addInfo("queries of idle pops, "+name, "/s", queries[i:i+1])
			}
			return nil
		})
	}
}

// buildBefore builds the broker of a commit of the repository at root.
func (l *testbed) buildBefore(ctx context.Context, root, commit string) error {
	progress("building the broker of %s", commit)
	tree, archive := filepath.Join(l.dir, "before"), filepath.Join(l.dir, "before.tar")
	if err := os.Mkdir(tree, 0o755); err != nil {
		return err
	}
	for _, cmd := range []*exec.Cmd{
		exec.CommandContext(ctx, "git", "-C", root, "archive", "-o", archive, "--end-of-options", commit),
		exec.CommandContext(ctx, "tar", "-xf", archive, "-C", tree),
	} {
		if text, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("-before %s: %w\n%s", commit, err, text)
		}
	}
	l.binaries[beforeBinary] = filepath.Join(l.dir, "queen-"+beforeBinary)
	return process.Build(ctx, tree, "./services/broker", l.binaries[beforeBinary])
}
