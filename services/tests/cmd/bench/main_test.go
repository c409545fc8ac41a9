package main

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/pkg/longtest"
)

// tinyScale is just large enough to check that the rows run.
var tinyScale = scale{
	Block: 300 * time.Millisecond, Warmup: 100 * time.Millisecond, Rounds: 1, Blocks: 1, Partitions: 300,
	Parked: 50, History: 6400, Hops: 5, Segment: 200, RateDivisor: 5,
	Poll: 200 * time.Millisecond, CheckInterval: 50 * time.Millisecond, StallTimeout: 15 * time.Second,
	IdlePartitions: 300, Stale: 8000, Step: 5, Sweep: 500 * time.Millisecond, Cycles: 2, Waiting: 2, MaxWait: time.Second,
	IdleTime: 200 * time.Millisecond, IdleStacks: 2, Timers: 2000, FutureTimers: 2000, Keys: 1000,
	Queues: 5, AdminPartitions: 100, Requests: 2,
}

// Every row runs against real services. Targets are not checked, because they mean nothing at this
// scale.
func TestEveryRowRuns(t *testing.T) {
	t.Parallel()
	longtest.Skip(t)
	for _, table := range tables {
		t.Run(table, func(t *testing.T) {
			t.Parallel() // each table has its own server and mostly waits
			everyRowRuns(t, "-table", table)
		})
	}
	t.Run("before", func(t *testing.T) {
		t.Parallel()
		everyRowRuns(t, "-before", "HEAD", "-only", "w1-before,w4-before")
	})
	t.Run("A/B", func(t *testing.T) {
		t.Parallel()
		everyRowRuns(t, "-b-env", "QUEEN_POP_FUSION=0")
	})
}

func everyRowRuns(t *testing.T, args ...string) {
	o, err := parseOptions(append(args, "-groups", "2", "-partitions", "4", "-batch", "3"))
	require.NoError(t, err)
	o.scale, o.fast = tinyScale, true
	b, err := newBench(t.Context(), o)
	require.NoError(t, err)
	t.Cleanup(b.testbed.stop)
	require.Contains(t, b.testbed.server, "fsync off")
	for _, r := range rows(o) {
		if len(o.only) > 0 && !slices.Contains(o.only, r.name) {
			continue
		}
		t.Run(r.name, func(t *testing.T) {
			out := b.runRow(t.Context(), r)
			require.Empty(t, out.Error)
			require.Zero(t, out.Failures)
			// A figure may have no value, because on a busy machine such a short block can end
			// without a message.
			targets := 0
			for _, f := range out.Figures {
				if f.Target.Sense != "" {
					targets++
				}
			}
			require.True(t, targets > 0 || r.extra || o.ab.enabled(), "a row of the table has a target")
			t.Log(out.lines())
		})
	}
}

func TestChooseKeepsTheOrderOfTheTable(t *testing.T) {
	t.Parallel()
	all := []row{{name: "a"}, {name: "b", extra: true}, {name: "c"}}
	names := func(rows []row) (list []string) {
		for _, r := range rows {
			list = append(list, r.name)
		}
		return list
	}
	got, err := choose(all, nil)
	require.NoError(t, err)
	require.Equal(t, []string{"a", "c"}, names(got), "extra rows run only when named")
	got, err = choose(all, []string{"c", "b"})
	require.NoError(t, err)
	require.Equal(t, []string{"b", "c"}, names(got))
	_, err = choose(all, []string{"c", "x", "y"})
	require.ErrorContains(t, err, "x")
	require.ErrorContains(t, err, "y")
}

func TestOptions(t *testing.T) {
	t.Parallel()
	o, err := parseOptions([]string{"-quick", "-only", "w1,w4", "-duration", "2s"})
	require.NoError(t, err)
	require.Equal(t, []string{"w1", "w4"}, o.only)
	require.Equal(t, 2*time.Second, o.scale.Block)
	require.Equal(t, quickScale.Rounds, o.scale.Rounds)
	require.Equal(t, quickScale.Warmup, o.scale.Warmup)

	for _, name := range []string{"-partitions", "-lanes"} {
		o, err = parseOptions([]string{name, "7"})
		require.NoError(t, err)
		require.Equal(t, 7, o.custom.Partitions, name)
	}

	_, err = parseOptions([]string{"-table", "x", "-rounds", "0", "-partitions", "0", "-bytes", "10", "-history", "6399"})
	require.ErrorContains(t, err, "-table x")
	require.ErrorContains(t, err, "-rounds 0")
	require.ErrorContains(t, err, "-history 6399: 6400 to")
	require.ErrorContains(t, err, "-partitions 0")
	require.ErrorContains(t, err, "-bytes 10")
	_, err = parseOptions([]string{"-before", "HEAD", "-table", "kv"})
	require.ErrorContains(t, err, "-before is allowed only with the table broker")
	_, err = parseOptions([]string{"-h"})
	require.ErrorIs(t, err, errHelp)
}
