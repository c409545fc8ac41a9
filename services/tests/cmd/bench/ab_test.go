package main

import (
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestABFlagsDefineSides(t *testing.T) {
	t.Parallel()
	binary, err := os.Executable()
	require.NoError(t, err)

	o, err := parseOptions([]string{"-b-broker", binary})
	require.NoError(t, err)
	require.Equal(t, []abSide{{name: "A"}, {name: "B", broker: binary}}, o.ab.sides())

	o, err = parseOptions([]string{"-b-env", "X=1,Y=", "-b-env", "Z=2"})
	require.NoError(t, err)
	require.Equal(t, []abSide{
		{name: "A"}, {name: "B X=1,Y=", env: []string{"X=1", "Y="}}, {name: "B Z=2", env: []string{"Z=2"}},
	}, o.ab.sides())

	for _, args := range [][]string{{"-b-env", "X"}, {"-b-env", "=1"}, {"-b-broker", t.TempDir() + "/missing"}} {
		_, err = parseOptions(args)
		require.ErrorContains(t, err, args[0])
	}
}

func TestABReportsRatiosToSideA(t *testing.T) {
	t.Parallel()
	at := func(acked int64, cpuSeconds float64, p99Micros int64) block {
		b := block{acked: acked, elapsed: time.Second, used: usage{brokerCPU: cpuSeconds}, end: newHistogram()}
		require.NoError(t, b.end.RecordValue(p99Micros))
		return b
	}
	failed := at(100, 4, 500)
	failed.failures = 3
	var out outcome
	out.addAB("closed loop", []abSide{{name: "A"}, {name: "B"}}, [][]block{
		{at(100, 1, 1000), at(200, 1, 1000)},
		{at(50, 1, 2000), failed},
	})
	got := map[string][]float64{}
	for _, f := range out.Figures {
		got[f.Name] = f.Values
	}
	require.Equal(t, map[string][]float64{
		"closed loop, throughput: A": {100, 200},
		"closed loop, throughput: B": {0.5, 0.5},
		"closed loop, server CPU: A": {10_000, 5000},
		"closed loop, server CPU: B": {2, 8},
		"closed loop, p99: A":        {1, 1},
		"closed loop, p99: B":        {2, 0.5},
	}, got)
	require.False(t, out.ok(), "a failure on either side fails the row")
}
