package admin

import (
	"bytes"
	"cmp"
	"strings"
	"time"

	"github.com/queenmq/queen/services/internal/wire"
)

var (
	retryNames   = wire.NewNames("onlyGroup").Strict()
	replayNames  = wire.NewNames("queue", "partition", "onlyGroup").Strict()
	redriveNames = wire.NewNames("queue", "consumerGroup", "partition", "from", "to", "errorContains", "toQueue", "limit", "dryRun", "cause", "onlyGroup").Strict()
)

// readRetry reads the body of POST /api/v1/messages/:partitionId/:transactionId/retry, which may be empty.
func readRetry(body []byte) (onlyGroup *bool, err error) {
	f := wire.ReadOptionalObject(body, retryNames)
	return readOnlyGroup(f), f.Err()
}

func readOnlyGroup(f *wire.Fields) *bool {
	if rejectNull(f, "onlyGroup"); !f.Given("onlyGroup") {
		return nil
	}
	return new(f.Bool("onlyGroup", true))
}

// readReplay reads the body of POST /api/v1/dlq/:id/replay, which may be empty.
func readReplay(body []byte) (Destination, error) {
	if len(bytes.TrimSpace(body)) == 0 {
		return Destination{}, nil
	}
	f := wire.ReadObject(body, replayNames)
	name := func(kind string) string {
		name := strings.TrimSpace(f.Name(kind, kind))
		if name == "" && f.Given(kind) {
			f.Fail(&wire.Error{Text: kind + " must not be blank; leave it out to keep that of the dead letter"})
		}
		return name
	}
	return Destination{name(wire.KindQueue), name(wire.KindPartition), readOnlyGroup(f)}, f.Err()
}

// readRedrive reads the body of POST /api/v1/dlq/redrive.
func readRedrive(body []byte) (r Redrive, err error) {
	f := wire.ReadOptionalObject(body, redriveNames)
	rejectNull(f, "consumerGroup", "partition", "errorContains", "toQueue", "dryRun", "cause")
	filter := dlqFilter(f)
	r.Queue, r.ConsumerGroup, r.Partition, r.From, r.To = filter.Queue, filter.ConsumerGroup, filter.Partition, filter.From, filter.To
	r.ErrorContains, r.Cause, r.ToQueue = f.TextUpTo("errorContains", wire.MaxErrorBytes), filter.Cause, cmp.Or(f.Name("toQueue", wire.KindQueue), r.Queue)
	r.Limit = f.Limit("limit", RedriveLimitDefault, 1, RedriveLimitMax)
	r.DryRun, r.OnlyGroup = f.Bool("dryRun", false), readOnlyGroup(f)
	switch {
	case r.Queue == "":
		f.Fail(&wire.Error{Text: `member "queue" is required: name the queue that has the dead letters`})
	case r.ErrorContains == "" && f.Given("errorContains"):
		f.Invalid("errorContains", "a text that is not empty")
	case !r.To.IsZero() && r.From.After(r.To):
		f.Reject("from", "must not be later than to")
	}
	return r, f.Err()
}

// How many messages one redrive replays. The maximum keeps a call within the usual timeouts of clients.
const (
	RedriveLimitDefault = 1000
	RedriveLimitMax     = 100_000
)

// Redrive is the body of POST /api/v1/dlq/redrive. Zero values do not filter.
type Redrive struct {
	Queue, ConsumerGroup, Partition string
	From, To                        time.Time
	ErrorContains, Cause            string
	ToQueue                         string // Queue, if none was given
	Limit                           int
	DryRun                          bool
	OnlyGroup                       *bool // nil if the request does not say
}
