package main

import (
	"flag"
	"fmt"
	"strconv"

	"github.com/queenmq/queen/services/tests/compare/internal/verify"
)

// customFlags defines the flags of the row custom. The result returns its load once they are parsed.
func customFlags(flags *flag.FlagSet) func() load {
	l := consumedLoad
	l.Bytes = verify.PayloadSize
	number := func(target *int, name string, least, most int, usage string) {
		flags.Func(name, fmt.Sprintf("row custom: `number` of %s (default %d)", usage, *target), setNumber(target, least, most))
	}
	number(&l.Partitions, "partitions", 1, 1_000_000, "partitions")
	number(&l.Partitions, "lanes", 1, 1_000_000, "partitions; an alias of -partitions")
	number(&l.Producers, "pushers", 1, 1024, "producers")
	number(&l.Batch, "batch", 1, 10_000, "messages per push")
	number(&l.Bytes, "bytes", verify.MinPayloadSize, 1<<20, "bytes per payload")
	number(&l.Rate, "rate", 0, 10_000_000, "messages offered per second, or 0 for a closed loop")
	number(&l.Groups, "groups", 0, 100, "consumer groups")
	number(&l.Consumers, "consumers", 1, 256, "consumers in each group")
	number(&l.PopBatch, "pop-batch", 1, 10_000, "messages per pop")
	number(&l.PopPartitions, "pop-partitions", 1, 1000, "partitions per pop")
	flags.BoolVar(&l.SingleAck, "single-ack", false, "row custom: acknowledge each message in its own request")
	return func() load {
		l.Consumers *= l.Groups
		// A backlog of many small pops would take minutes to consume after the window.
		l.Backlog = min(l.Backlog, fewLoad.Backlog*l.PopBatch)
		return l
	}
}

func setNumber(target *int, least, most int) func(string) error {
	return func(text string) (err error) {
		if *target, err = strconv.Atoi(text); err != nil || *target < least || *target > most {
			return fmt.Errorf("want a number from %d to %d", least, most)
		}
		return nil
	}
}
