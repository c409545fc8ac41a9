package sqs

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"
	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/services/broker/internal/core"
	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/features/admin"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/queues"
	"github.com/queenmq/queen/services/internal/meters"
	"github.com/queenmq/queen/services/internal/telemetry"
)

const (
	// retryFor is how long a failed database call is repeated. It is short, because the AWS SDKs retry too.
	retryFor = 2 * time.Second
	// conflictTimeout is how long a request is repeated while it meets locks or changes of its queue.
	conflictTimeout = 10 * time.Second
)

// Service is safe for concurrent use. Each method applies the entry rules to its Call and validates its parameters.
type Service struct {
	*core.Core
	Admin       *admin.Service
	region      string
	metrics     *metrics
	queues      *lru.Cache[queueKey, *queue]
	waiting     waitingQueues
	taskStarted chan struct{}
}

// New builds a Service. It shares the segment cache, the limit on waiting requests and the record of consumers with pops.
func New(c *core.Core, management *admin.Service) *Service {
	s := &Service{
		Core: c, Admin: management, region: c.Config.SQS.Region, metrics: newMetrics(c.Meter("sqs")),
		waiting: waitingQueues{receives: map[*queue]int{}}, taskStarted: make(chan struct{}, 1),
	}
	s.queues, _ = lru.New[queueKey, *queue](queues.MaxQueues) // it fails only for a size below 1
	return s
}

// inSlot makes a database call in an admission slot of its own. verb names it in errors.
func (s *Service) inSlot(ctx context.Context, verb string, call func(context.Context) error) error {
	release, err := s.Admission.Acquire(ctx, limits.ClassSQS)
	if err != nil {
		return err
	}
	defer release()
	return dbcall.Failed(verb, dbcall.Retry(ctx, time.Now().Add(retryFor), call))
}

// manage makes a database call that may be slow, in a management slot.
func (s *Service) manage(ctx context.Context, verb string, call func(context.Context) error) error {
	_, err := s.Gate.Slots.Run(ctx, verb, nil, func(ctx context.Context) (json.RawMessage, error) {
		return nil, dbcall.Retry(ctx, time.Now().Add(retryFor), call)
	})
	return err
}

// metrics counts messages by what has happened to them, and the waiting receives.
type metrics struct {
	sent, duplicate, received, deleted, deadLettered, moved *telemetry.Counter
	waiting                                                 metric.Int64UpDownCounter
}

func newMetrics(meter metric.Meter) *metrics {
	messages := meters.NewAtomic(meter, "queen.sqs.messages", "Messages of the SQS API by event: sent, duplicate, received, deleted, dead_lettered or moved.")
	of := func(event string) *telemetry.Counter { return messages.With("event", event) }
	return &metrics{
		sent: of("sent"), duplicate: of("duplicate"), received: of("received"), deleted: of("deleted"), deadLettered: of("dead_lettered"), moved: of("moved"),
		waiting: meters.NewUpDown(meter, "queen.sqs.waiting", "", "SQS receives that wait at this broker."),
	}
}

// Code is the type of an error in Amazon's API.
type Code string

// The codes that the engine raises. The front end adds those of protocols, signatures and outages.
const (
	QueueDoesNotExist      Code = "QueueDoesNotExist"
	QueueNameExists        Code = "QueueNameExists"
	InvalidParameterValue  Code = "InvalidParameterValueException"
	MissingParameter       Code = "MissingRequiredParameterException"
	BatchRequestTooLong    Code = "BatchRequestTooLong"
	MessageNotInflight     Code = "MessageNotInflight"
	InvalidAttributeName   Code = "InvalidAttributeName"
	InvalidAttributeValue  Code = "InvalidAttributeValue"
	InvalidMessageContents Code = "InvalidMessageContents"
	ReceiptHandleIsInvalid Code = "ReceiptHandleIsInvalid"
	ResourceNotFound       Code = "ResourceNotFoundException"
	OverLimit              Code = "OverLimit"
	ServiceUnavailable     Code = "ServiceUnavailable"
)

// Error rejects a request or one entry of a batch. Its message is meant for the client.
type Error struct {
	Code    Code
	Message string
}

func (e *Error) Error() string { return e.Message }

// Errorf returns an *Error with this code.
func (c Code) Errorf(format string, args ...any) error {
	return &Error{Code: c, Message: fmt.Sprintf(format, args...)}
}

// Missing returns the error for a request without a required parameter.
func Missing(parameter string) error {
	return MissingParameter.Errorf("The request must contain the parameter %s.", parameter)
}

// checkRange validates an optional number.
func checkRange(parameter string, value *int, lowest, highest int) error {
	if value != nil && (*value < lowest || *value > highest) {
		return InvalidParameterValue.Errorf("Value %d for parameter %s is invalid: it must be from %d to %d.", *value, parameter, lowest, highest)
	}
	return nil
}
