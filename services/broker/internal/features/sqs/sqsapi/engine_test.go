package sqsapi

import (
	"context"

	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/features/sqs"
)

// fakeEngine records its last call and returns fixed results.
type fakeEngine struct {
	called   []any // the method and its arguments
	received []sqs.Received
	// during runs inside every call and supplies its error.
	during func(ctx context.Context, call *entry.Call) error
}

func (e *fakeEngine) note(ctx context.Context, call *entry.Call, called ...any) error {
	if e.called = called; e.during != nil {
		return e.during(ctx, call)
	}
	return nil
}

// secondFails returns the errors of n entries.
func secondFails(n int) []error {
	errs := make([]error, n)
	if n > 1 {
		errs[1] = sqs.InvalidParameterValue.Errorf("no")
	}
	return errs
}

func (e *fakeEngine) CreateQueue(ctx context.Context, call *entry.Call, name string, attributes, tags map[string]string) error {
	return e.note(ctx, call, "CreateQueue", name, attributes, tags)
}

func (e *fakeEngine) FindQueue(ctx context.Context, call *entry.Call, name string) error {
	return e.note(ctx, call, "FindQueue", name)
}

func (e *fakeEngine) ListQueues(ctx context.Context, call *entry.Call, prefix string, page sqs.Page) (names []string, next string, err error) {
	return []string{"a", "b"}, "next", e.note(ctx, call, "ListQueues", prefix, page)
}

func (e *fakeEngine) ListSourceQueues(ctx context.Context, call *entry.Call, queue string, page sqs.Page) (names []string, next string, err error) {
	return []string{"a"}, "", e.note(ctx, call, "ListSourceQueues", queue, page)
}

func (e *fakeEngine) DeleteQueue(ctx context.Context, call *entry.Call, queue string) error {
	return e.note(ctx, call, "DeleteQueue", queue)
}

func (e *fakeEngine) PurgeQueue(ctx context.Context, call *entry.Call, queue string) error {
	return e.note(ctx, call, "PurgeQueue", queue)
}

func (e *fakeEngine) Attributes(ctx context.Context, call *entry.Call, queue string, names []string) (map[string]string, error) {
	return map[string]string{"B": "", "A": "1"}, e.note(ctx, call, "Attributes", queue, names)
}

func (e *fakeEngine) SetAttributes(ctx context.Context, call *entry.Call, queue string, attributes map[string]string) error {
	return e.note(ctx, call, "SetAttributes", queue, attributes)
}

func (e *fakeEngine) Tag(ctx context.Context, call *entry.Call, queue string, tags map[string]string) error {
	return e.note(ctx, call, "Tag", queue, tags)
}

func (e *fakeEngine) Untag(ctx context.Context, call *entry.Call, queue string, keys []string) error {
	return e.note(ctx, call, "Untag", queue, keys)
}

func (e *fakeEngine) Tags(ctx context.Context, call *entry.Call, queue string) (map[string]string, error) {
	return map[string]string{"k": "v"}, e.note(ctx, call, "Tags", queue)
}

func (e *fakeEngine) AddPermission(ctx context.Context, call *entry.Call, queue, label string, accounts, actions []string) error {
	return e.note(ctx, call, "AddPermission", queue, label, accounts, actions)
}

func (e *fakeEngine) RemovePermission(ctx context.Context, call *entry.Call, queue, label string) error {
	return e.note(ctx, call, "RemovePermission", queue, label)
}

func (e *fakeEngine) Send(ctx context.Context, call *entry.Call, queue string, message sqs.Outgoing) (sqs.Sent, error) {
	return sqs.Sent{MessageID: "m", SequenceNumber: "7", MD5OfBody: "b", MD5OfAttributes: "a", MD5OfSystemAttributes: "s"},
		e.note(ctx, call, "Send", queue, message)
}

func (e *fakeEngine) SendBatch(ctx context.Context, call *entry.Call, queue string, messages []sqs.Outgoing) ([]sqs.Sent, error) {
	return convert(secondFails(len(messages)), func(err error) sqs.Sent { return sqs.Sent{MessageID: "m", MD5OfBody: "b", Err: err} }),
		e.note(ctx, call, "SendBatch", queue, messages)
}

func (e *fakeEngine) Receive(ctx context.Context, call *entry.Call, queue string, request sqs.ReceiveRequest) ([]sqs.Received, error) {
	return e.received, e.note(ctx, call, "Receive", queue, request)
}

func (e *fakeEngine) Delete(ctx context.Context, call *entry.Call, queue string, handles []string) ([]error, error) {
	return secondFails(len(handles)), e.note(ctx, call, "Delete", queue, handles)
}

func (e *fakeEngine) ChangeVisibility(ctx context.Context, call *entry.Call, queue string, changes []sqs.VisibilityChange) ([]error, error) {
	return secondFails(len(changes)), e.note(ctx, call, "ChangeVisibility", queue, changes)
}

func (e *fakeEngine) StartMove(ctx context.Context, call *entry.Call, request sqs.MoveRequest) (handle string, err error) {
	return "h", e.note(ctx, call, "StartMove", request)
}

func (e *fakeEngine) CancelMove(ctx context.Context, call *entry.Call, handle string) (moved int64, err error) {
	return 0, e.note(ctx, call, "CancelMove", handle)
}

func (e *fakeEngine) MoveTasks(ctx context.Context, call *entry.Call, sourceARN string, maxResults *int) ([]sqs.MoveTask, error) {
	return []sqs.MoveTask{{
		MoveRequest: sqs.MoveRequest{SourceARN: "s", DestinationARN: "d", MaxPerSecond: new(5)},
		Handle:      "h", Status: "FAILED", Moved: 1, ToMove: 2, FailureReason: "r", StartedMillis: 3,
	}}, e.note(ctx, call, "MoveTasks", sourceARN, maxResults)
}
