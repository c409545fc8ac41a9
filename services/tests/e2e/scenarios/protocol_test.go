package scenarios

import "github.com/queenmq/queen/pkg/client"

// An adapter gets its settings as its last argument. It then reads one step, and writes one event, per line
// of JSON. It stops its consumers at SIGTERM, cancels their handlers at a second one, and exits with a
// status other than 0 if a consumer ends with an error.
//
// The other adapters are in pkg/client-ts/adapter and pkg/client-py/adapter.

type settings struct {
	URLs      []string   `json:"urls"`
	Token     string     `json:"token"`
	Database  string     `json:"database"`
	Consumers []consumer `json:"consumers"`
	// WorkerName is empty for the SDK's default.
	WorkerName string `json:"workerName"`
	// WorkerConcurrency, if above 0, is the limit of one worker that runs all consumers. Their Concurrency is then a lower limit.
	WorkerConcurrency int `json:"workerConcurrency"`
}

// consumer has the options of a consumer. Those that are zero keep the SDK's default.
type consumer struct {
	Queue        string `json:"queue"`
	Group        string `json:"group"`
	Concurrency  int    `json:"concurrency,omitempty"`
	LeaseSeconds int    `json:"leaseSeconds,omitempty"`
	BackoffMs    int    `json:"backoffMs,omitempty"`
	TimeoutMs    int    `json:"timeoutMs,omitempty"`
	// Validate accepts only integers as payloads.
	Validate bool `json:"validate,omitempty"`
	Batch    bool `json:"batch,omitempty"`
	// Stubborn makes the handler ignore its cancellation.
	Stubborn bool `json:"stubborn,omitempty"`
}

// step is a call of the client, or tells the call of a handler that has the ID what to do next.
type step struct {
	ID      string    `json:"id"`
	Op      string    `json:"op"`
	Error   string    `json:"error,omitempty"`
	DelayMs int       `json:"delayMs,omitempty"`
	Queue   string    `json:"queue,omitempty"`
	Group   string    `json:"group,omitempty"`
	Items   []message `json:"items,omitempty"`
	SQL     string    `json:"sql,omitempty"`
	// Unordered applies to the messages that the step sends.
	Unordered bool `json:"unordered,omitempty"`
	// Back selects the message that many before the last of the call.
	Back int `json:"back"`
}

// These steps end a call.
const (
	opReturn = "return"
	opFail   = "fail"
	// opPanic fails in the language's most abrupt way that a consumer must survive.
	opPanic      = "panic"
	opRetryAfter = "retryAfter"
	opGiveUp     = "giveUp"
	// opExit is sys.exit(0) in Python, runtime.Goexit in Go, and throws undefined in TypeScript.
	opExit = "exit"
)

// These steps need no call, and get a result.
const (
	// opPush lists the statuses.
	opPush = "push"
	// opHealth is "healthy" if the worker or all consumers are, and otherwise "unhealthy". It also works during a stop.
	opHealth = "health"
	// opIncr increments the key "count" in the namespace Queue, forever. Its result is "done".
	opIncr = "incr"
	// opWait waits up to DelayMs for Group to pass all of Queue. Its result is the state.
	opWait = "wait"
	// opTimer sets a timer with the payload "timer" that is due. Its result is "done".
	opTimer = "timer"
	// opSchedule sets a schedule that sends "schedule" every second. Its result is "ordered: " and what the broker has stored.
	opSchedule = "schedule"
	// opJob pushes "job" through a job type, and waits until Group has passed that message. Its result is the state.
	opJob = "job"
)

// These steps of a call get a result.
const (
	// opForward pushes the message's text to Queue, and then its decoded payload.
	opForward = "forward"
	// opTransaction acknowledges the call's last message, pushes Items, and increments the key "count" in the
	// namespace Queue. Its result is "committed" or "response lost".
	opTransaction = "transaction"
	// opBegin opens an SQL transaction that acknowledges the message, inserts its text into the table effects, and
	// sends it to Queue, with order if it has that. All that follows the savepoint "begun". The end of the call rolls it back.
	opBegin = "begin"
	// opCommit runs SQL in it, by default COMMIT.
	opCommit = "commit"
)

// The results of failed steps, and the reasons of cancellations. Any other error is reported as its text.
const (
	invalid        = "invalid"
	outcomeUnknown = "outcome unknown"
	unavailable    = "unavailable"
	leaseLost      = "lease lost"
	timedOut       = "timed out"
)

// quits is a payload whose handler returns after its cancellation, instead of failing.
const quits = `"quits"`

// event is "ready", a new "call" with its messages, the "result" of a step, or the reason why a call is "cancelled".
type event struct {
	ID       string    `json:"id"`
	Kind     string    `json:"kind"`
	Result   string    `json:"result"`
	Messages []message `json:"messages"`
}

type message struct {
	Queue         string            `json:"queue"`
	Partition     string            `json:"partition"`
	Text          string            `json:"text"`
	TransactionID string            `json:"transactionId,omitempty"`
	Headers       map[string]string `json:"headers,omitempty"`
	Group         string            `json:"group,omitempty"`
	Offset        int               `json:"offset"`
	Attempt       int               `json:"attempt"`
	Unordered     client.Unordered  `json:"ordered,omitempty"`
}
