package main

import (
	"errors"
	"flag"
	"fmt"
	"strconv"

	"github.com/queenmq/queen/services/tests/compare/internal/verify"
)

// customFlags defines the flags of the row custom. The result returns its load once they are parsed.
func customFlags(flags *flag.FlagSet) func() (load, error) {
	l := consumedLoad
	l.Bytes, l.Queues = verify.PayloadSize, 1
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
	number(&l.Consumers, "consumers", 1, 256, "consumers in each group and queue")
	number(&l.PopBatch, "pop-batch", 1, 10_000, "messages per pop")
	number(&l.PopPartitions, "pop-partitions", 1, 1000, "partitions per pop")
	flags.BoolVar(&l.SingleAck, "single-ack", false, "row custom: acknowledge each message in its own request")
	number(&l.Queues, "queues", 1, 1000, "queues, which share the partitions")
	number(&l.Brokers, "brokers", 1, 6, "brokers") // the pools of more would exceed max_connections
	flags.Func("balancing", "row custom: balance by `connection` or by request (default request)", func(text string) error {
		if l.ByConnection = text == byConnection; !l.ByConnection && text != byRequest {
			return errors.New("want connection or request")
		}
		return nil
	})
	flags.BoolVar(&l.Random, "random", false, "row custom: each producer offers its share of -rate at random times, and to a random queue")
	flags.BoolVar(&l.Old, "old", false, "row custom: write and consume each partition before the run")
	flags.BoolVar(&l.AutoAck, "auto-ack", false, "row custom: pop with autoAck, and do not check the order")
	flags.BoolVar(&l.NoIDs, "no-ids", false, "row custom: push without transaction ids")
	return func() (load, error) {
		switch {
		case l.Random && l.Rate == 0:
			return l, errors.New("-random needs -rate")
		case l.Queues > l.Partitions:
			return l, errors.New("-queues must not exceed -partitions")
		case l.AutoAck && l.SingleAck:
			return l, errors.New("give either -auto-ack or -single-ack")
		}
		l.Consumers *= l.Groups * l.Queues
		// A backlog of many small pops would take minutes to consume after the window.
		l.Backlog = min(l.Backlog, fewLoad.Backlog*l.PopBatch)
		return l, nil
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
