package wire

import (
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
	OnlyGroup                       *bool // nil if the request does not say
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
