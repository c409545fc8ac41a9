package main

import (
	"errors"
	"flag"
	"os"
	"regexp"
	"slices"
	"strconv"

	"github.com/queenmq/queen/services/tests/compare/internal/system"
)

// formerRows maps the row names of earlier releases to the rows with the nearest load.
var formerRows = map[string]string{
	"w1": "busy", "w1-before": "busy", "w1s": "one-by-one", "w2": "pushes", "w2e": "unencrypted", "w4": "spread", "w4-before": "spread",
	"three": rowThreeFew, "three-balanced": rowThreeFew, "sdk-w1": "sdk", "sdk-w4": "sdk-spread", "idle-lanes": rowMillion,
	"holds": "waiting halted", "due": "retry retry-no-mesh", "move": "send-backlog", "sent": "send-latency",
	"sweep": "retention", "delay0": "timer-latency", "backlog": "timer-backlog", "kvbatch": "kv-batches",
	"routes": "overview queue-list queue-detail group-list message-list scrape",
}

// formerFlags defines the flags that earlier releases had for single rows. The result applies them.
func formerFlags(flags *flag.FlagSet) func([]row) []row {
	var history, partitions int
	flags.Func("history", "row dedup: `number` of ids in the dedup window", setNumber(&history, 0, 100_000_000))
	flags.Func("w4-partitions", "`number` of partitions that the spread rows use, or that wait or are halted", setNumber(&partitions, 100, 1_000_000))
	flags.BoolFunc("client-ids", "send transaction ids, which is the default", func(text string) error {
		if on, _ := strconv.ParseBool(text); !on {
			return errors.New("want true, because transaction ids are always sent, except by row custom with -no-ids")
		}
		return nil
	})
	return func(rows []row) []row {
		for i := range rows {
			switch l := &rows[i].load; {
			case history > 0 && l.Feature == system.Dedup:
				l.Stored = history
			case partitions > 0 && (l.Feature == system.Waiting || l.Feature == system.Halted):
				l.Stored = partitions
			case partitions > 0 && l.Spread && l.Old:
				l.Partitions = partitions
			default:
				continue
			}
			rows[i].what += ", resized by a flag"
		}
		return rows
	}
}

// tuning matches the variables that tune the services. It leaves out those that could lead them to
// another database, and those of authentication.
var tuning = regexp.MustCompile(`^((QUEEN|DB|POP|DEFAULT|RETENTION|PARTITION|STATS|METRICS|LOG|OTEL)_|GO(GC|MEMLIMIT|MAXPROCS|DEBUG)=)`)

// inherited returns the variables that the services take from the environment with the tables of `make bench`.
func inherited() []string {
	return slices.DeleteFunc(os.Environ(), func(setting string) bool { return !tuning.MatchString(setting) })
}
