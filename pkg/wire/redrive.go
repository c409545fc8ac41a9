package wire

import (
	"cmp"
	"regexp"
	"time"
)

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
}

var redriveNames = NewNames(KindQueue, "consumerGroup", KindPartition, "from", "to", "errorContains", "toQueue", "limit", "dryRun", "cause").Strict()

// ReadRedrive reads the body of a redrive.
//
// Deprecated: It rejects the member onlyGroup, which brokers accept.
func ReadRedrive(body []byte) (Redrive, error) {
	f := ReadOptionalObject(body, redriveNames)
	f.rejectNull("consumerGroup", KindPartition, "errorContains", "toQueue", "dryRun", "cause")
	r := Redrive{
		Queue: f.Name(KindQueue, KindQueue), ConsumerGroup: f.Name("consumerGroup", KindGroup), Partition: f.Name(KindPartition, KindPartition),
		From: f.Time("from"), To: f.Time("to"), ErrorContains: f.TextUpTo("errorContains", MaxErrorBytes), Cause: f.Cause("cause"),
		Limit: f.Limit("limit", RedriveLimitDefault, 1, RedriveLimitMax), DryRun: f.Bool("dryRun", false),
	}
	r.ToQueue = cmp.Or(f.Name("toQueue", KindQueue), r.Queue)
	switch {
	case r.Queue == "":
		f.Fail(badBody("member \"queue\" is required; %s", redriveNames.list()))
	case r.ErrorContains == "" && f.Given("errorContains"):
		f.Invalid("errorContains", "a text that is not empty")
	case !r.To.IsZero() && r.From.After(r.To):
		f.Reject("from", "must not be later than to")
	}
	return r, f.err
}

var causeForm = regexp.MustCompile(`^[0-9a-f]{32}$`)

// Cause returns the id of a cause of dead letters, or "" if it is not given.
func (f *Fields) Cause(name string) string {
	cause := f.Text(name)
	if f.Given(name) && !causeForm.MatchString(cause) {
		f.Invalid(name, "the 32 hexadecimal digits of a cause from GET /api/v1/dlq/summary")
	}
	return cause
}
