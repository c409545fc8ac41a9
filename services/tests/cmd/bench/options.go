package main

import (
	"errors"
	"flag"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"time"
)

// options holds the parsed command line.
type options struct {
	table    string
	only     []string
	list     bool
	jsonPath string
	scale    scale
	custom   custom
	broker   string // binary to run in place of a fresh build
	before   string // commit with which the rows w1-before and w4-before compare
	ab       abOptions
	fast     bool // run PostgreSQL without fsync; only for the driver's own tests
}

// scale sets the duration and the size of the rows.
type scale struct {
	Block           time.Duration `json:"blockNs"`
	Warmup          time.Duration `json:"warmupNs"`
	Rounds          int           `json:"rounds"`  // per comparison
	Blocks          int           `json:"blocks"`  // per measurement that is not a comparison
	Partitions      int           `json:"lanes"`   // in w4 and the other rows with many partitions
	Parked          int           `json:"parked"`  // parked pops
	History         int           `json:"history"` // transaction ids in the dedup window
	Hops            int           `json:"hops"`    // measured single deliveries
	Segment         int           `json:"segment"` // messages in a large segment
	RateDivisor     int           `json:"slower"`  // offered rates are divided by this
	DriverProcs     int           `json:"pacers"`  // the driver's GOMAXPROCS in an open loop; 0: unchanged
	IdlePartitions  int           `json:"many"`    // partitions in which retention has nothing to delete
	Stale           int           `json:"stale"`   // expired segments
	Step            int           `json:"step"`    // segments per retention step
	Sweep           time.Duration `json:"sweepNs"` // retention interval
	Cycles          int           `json:"cycles"`  // measured maintainer cycles
	Waiting         int           `json:"waiting"` // messages to evict
	MaxWait         time.Duration `json:"maxWaitNs"`
	IdleTime        time.Duration `json:"restNs"` // time without timers in row rested
	IdleStacks      int           `json:"rested"` // installations in row rested
	Timers          int           `json:"timers"` // due at once
	FutureTimers    int           `json:"later"`  // timers that are not yet due
	Keys            int           `json:"keys"`
	Queues          int           `json:"queues"`   // queues in the admin table
	AdminPartitions int           `json:"shown"`    // their total number of partitions
	Requests        int           `json:"asks"`     // per management route
	RequestGap      time.Duration `json:"askGapNs"` // minimum time between two requests to one route
	Poll            time.Duration `json:"pollNs"`   // long-poll timeout; a block ends after its last pop returns
	CheckInterval   time.Duration `json:"lookNs"`   // between two checks for a steady state
	StallTimeout    time.Duration `json:"quietNs"`  // messages count as lost after this time without progress
}

var (
	fullScale = scale{
		Block: 10 * time.Second, Warmup: time.Second, Rounds: 5, Blocks: 5, Partitions: 100_000,
		Parked: 10_000, History: 24_000_000, Hops: 300, Segment: 10_000, RateDivisor: 1, DriverProcs: 1,
		IdlePartitions: 1_000_000, Stale: 1_000_000, Step: 1000, Sweep: 5 * time.Second, Cycles: 5, Waiting: 20, MaxWait: 10 * time.Second,
		IdleTime: 10 * time.Minute, IdleStacks: 16, Timers: 100_000, FutureTimers: 5_000_000, Keys: 100_000,
		Queues: 200, AdminPartitions: 100_000, Requests: 11, RequestGap: 4 * time.Second,
		Poll: time.Second, CheckInterval: time.Second, StallTimeout: 5 * time.Second,
	}
	quickScale = scale{
		Block: 3 * time.Second, Warmup: 500 * time.Millisecond, Rounds: 3, Blocks: 1, Partitions: 100_000,
		Parked: 10_000, History: 300_000, Hops: 100, Segment: 10_000, RateDivisor: 1, DriverProcs: 1,
		IdlePartitions: 100_000, Stale: 100_000, Step: 1000, Sweep: 5 * time.Second, Cycles: 3, Waiting: 10, MaxWait: 10 * time.Second,
		IdleTime: 30 * time.Second, IdleStacks: 8, Timers: 100_000, FutureTimers: 500_000, Keys: 100_000,
		Queues: 200, AdminPartitions: 10_000, Requests: 5, RequestGap: 4 * time.Second,
		Poll: time.Second, CheckInterval: time.Second, StallTimeout: 5 * time.Second,
	}
)

// custom holds the flags of the row "custom".
type custom struct {
	Partitions    int  `json:"lanes"`
	Pushers       int  `json:"pushers"`
	Batch         int  `json:"batch"`
	Bytes         int  `json:"bytes"`
	Groups        int  `json:"groups"`
	Consumers     int  `json:"consumers"`
	PopBatch      int  `json:"popBatch"`
	PopPartitions int  `json:"popPartitions"`
	Rate          int  `json:"rate"`
	ClientIDs     bool `json:"clientIds"`
	SingleAck     bool `json:"singleAck"`
}

var errHelp = errors.New("help requested")

const (
	maxDuration = 5 * time.Minute
	maxRounds   = 20
	minHistory  = w2Partitions * historySegment
	maxHistory  = 100_000_000
)

func parseOptions(args []string) (options, error) {
	var (
		o                             options
		only                          string
		quick                         bool
		duration, warmup              time.Duration
		rounds, history, w4Partitions int
	)
	fs := flag.NewFlagSet("bench", flag.ContinueOnError)
	fs.StringVar(&o.table, "table", tableBroker, "what to measure: "+strings.Join(tables, ", "))
	fs.StringVar(&only, "only", "", "rows to run, separated by commas (default: all of the table)")
	fs.BoolVar(&o.list, "list", false, "list the rows and exit")
	fs.BoolVar(&quick, "quick", false, "shorter blocks and fewer of them: for tuning, not for comparing releases")
	fs.StringVar(&o.jsonPath, "json", ".bin/bench.json", "also write the results to this file; empty: no file")
	fs.DurationVar(&duration, "duration", 0, "length of one measured block (default 10s, with -quick 3s)")
	fs.DurationVar(&warmup, "warmup", 0, "unmeasured load before each block (default 1s, with -quick 0.5s)")
	fs.IntVar(&rounds, "rounds", 0, "rounds of a comparison (default 5, with -quick 3)")
	fs.IntVar(&history, "history", 0, "row dedup: transaction ids of the last ten minutes (default 24000000, which is 40,000 per second; with -quick 300000)")
	fs.IntVar(&w4Partitions, "w4-partitions", 0, "rows w4, rss, idle-lanes, holds and stats: partitions of the queue (default 100000)")
	fs.Func("broker", "`path` of the broker binary to run (default: build it from the working tree)", func(path string) (err error) {
		o.broker, err = exec.LookPath(path)
		return err
	})
	fs.StringVar(&o.before, "before", "", "add the rows w1-before and w4-before, which compare the broker with that of this `commit`")
	o.ab.flags(fs)
	o.custom.flags(fs)
	switch err := fs.Parse(args); {
	case errors.Is(err, flag.ErrHelp):
		return o, errHelp
	case err != nil:
		return o, err
	}
	if only != "" {
		o.only = strings.Split(only, ",")
	}
	o.scale = fullScale
	if quick {
		o.scale = quickScale
	}
	fs.Visit(func(f *flag.Flag) {
		switch f.Name {
		case "duration":
			o.scale.Block = duration
		case "warmup":
			o.scale.Warmup = warmup
		case "rounds":
			o.scale.Rounds = rounds
		case "history":
			o.scale.History = history
		case "w4-partitions":
			o.scale.Partitions = w4Partitions
		}
	})
	if o.ab.enabled() {
		o.scale.Poll = abPoll
	}
	if o.before != "" && (o.ab.enabled() || o.table != tableBroker) {
		return o, errors.New("-before is allowed only with the table broker, and without -b-broker and -b-env")
	}
	return o, errors.Join(validTable(o.table), o.scale.validate(), o.custom.validate())
}

func (c *custom) flags(fs *flag.FlagSet) {
	fs.IntVar(&c.Partitions, "partitions", 64, "row custom: partitions the load is spread over")
	fs.IntVar(&c.Partitions, "lanes", 64, "alias of -partitions")
	fs.IntVar(&c.Pushers, "pushers", 8, "row custom: concurrent push requests")
	fs.IntVar(&c.Batch, "batch", 100, "row custom: messages per push request, all for one partition")
	fs.IntVar(&c.Bytes, "bytes", 256, "row custom: payload bytes per message, high entropy")
	fs.IntVar(&c.Groups, "groups", 0, "row custom: consumer groups reading everything (0: push only)")
	fs.IntVar(&c.Consumers, "consumers", 4, "row custom: consumers per group")
	fs.IntVar(&c.PopBatch, "pop-batch", 1000, "row custom: messages per pop")
	fs.IntVar(&c.PopPartitions, "pop-partitions", 16, "row custom: partitions per pop")
	fs.IntVar(&c.Rate, "rate", 0, "row custom: offered load in messages per second (0: closed loop)")
	fs.BoolVar(&c.ClientIDs, "client-ids", false, "row custom: send a transactionId with every message")
	fs.BoolVar(&c.SingleAck, "single-ack", false, "row custom: acknowledge each message with /ack instead of /ack/batch")
}

func validTable(name string) error {
	if !slices.Contains(tables, name) {
		return fmt.Errorf("-table %s: one of %s is allowed", name, strings.Join(tables, ", "))
	}
	return nil
}

func (s scale) validate() error {
	var problems []error
	if s.Block <= 0 || s.Block > maxDuration {
		problems = append(problems, fmt.Errorf("-duration %s: more than 0 and at most %s is allowed", s.Block, maxDuration))
	}
	if s.Warmup < 0 || s.Warmup > maxDuration {
		problems = append(problems, fmt.Errorf("-warmup %s: 0 to %s is allowed", s.Warmup, maxDuration))
	}
	if s.Rounds < 1 || s.Rounds > maxRounds {
		problems = append(problems, fmt.Errorf("-rounds %d: 1 to %d is allowed", s.Rounds, maxRounds))
	}
	if s.Partitions < 1 || s.Partitions > maxPartitions {
		problems = append(problems, fmt.Errorf("-w4-partitions %d: 1 to %d is allowed", s.Partitions, maxPartitions))
	}
	if s.History < minHistory || s.History > maxHistory {
		problems = append(problems, fmt.Errorf("-history %d: %d to %d is allowed", s.History, minHistory, maxHistory))
	}
	return errors.Join(problems...)
}

// validate reports every setting that is out of range.
func (c custom) validate() error {
	var problems []error
	within := func(name string, v, low, high int) {
		if v < low || v > high {
			problems = append(problems, fmt.Errorf("-%s %d: %d to %d is allowed", name, v, low, high))
		}
	}
	within("partitions", c.Partitions, 1, maxPartitions)
	within("pushers", c.Pushers, 1, 1024)
	within("batch", c.Batch, 1, 10_000)
	within("bytes", c.Bytes, minPayload, 1<<20)
	within("groups", c.Groups, 0, 64)
	within("consumers", c.Consumers, 1, 256)
	within("pop-batch", c.PopBatch, 1, 10_000)
	within("pop-partitions", c.PopPartitions, 1, 1000)
	within("rate", c.Rate, 0, 10_000_000)
	return errors.Join(problems...)
}
