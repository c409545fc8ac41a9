package sqsapi

import (
	"encoding/xml"
	"net/url"
	"regexp"
	"slices"
	"strings"

	otel "go.opentelemetry.io/otel/attribute"
	semconv "go.opentelemetry.io/otel/semconv/v1.37.0"

	"github.com/queenmq/queen/services/broker/internal/features/sqs"
)

// handler calls the engine and returns the result of an action, or nil if the action has none.
type handler func(x *exchange) (result any, err error)

// action is a row of the table of actions.
type action struct {
	handle handler
	// sends is set if the action adds messages. Overload then throttles it.
	sends bool
	// waits is set if the action ends when its client disconnects. The others run to completion, because
	// the server cannot tell a client that has left from one that has closed only its sending half.
	waits bool
	// operation is the type of an action on messages, for its span.
	operation otel.KeyValue
}

const actionSendBatch = "SendMessageBatch"

var actions = map[string]action{
	"CreateQueue":                {handle: createQueue},
	"GetQueueUrl":                {handle: getQueueURL},
	"ListQueues":                 {handle: listQueues},
	"ListDeadLetterSourceQueues": {handle: onQueue(listSourceQueues)},
	"DeleteQueue":                {handle: onQueue(deleteQueue)},
	"PurgeQueue":                 {handle: onQueue(purgeQueue)},
	"GetQueueAttributes":         {handle: onQueue(getAttributes)},
	"SetQueueAttributes":         {handle: onQueue(setAttributes)},
	"TagQueue":                   {handle: onQueue(tagQueue)},
	"UntagQueue":                 {handle: onQueue(untagQueue)},
	"ListQueueTags":              {handle: onQueue(listTags)},
	"AddPermission":              {handle: onQueue(addPermission)},
	"RemovePermission":           {handle: onQueue(removePermission)},

	"SendMessage":                  {handle: onQueue(send), sends: true, operation: semconv.MessagingOperationTypeSend},
	actionSendBatch:                {handle: onQueue(onBatch(sendBatch)), sends: true, operation: semconv.MessagingOperationTypeSend},
	"ReceiveMessage":               {handle: onQueue(receive), waits: true, operation: semconv.MessagingOperationTypeReceive},
	"DeleteMessage":                {handle: onQueue(deleteMessage), operation: semconv.MessagingOperationTypeSettle},
	"DeleteMessageBatch":           {handle: onQueue(onBatch(deleteBatch)), operation: semconv.MessagingOperationTypeSettle},
	"ChangeMessageVisibility":      {handle: onQueue(changeVisibility), operation: semconv.MessagingOperationTypeSettle},
	"ChangeMessageVisibilityBatch": {handle: onQueue(onBatch(changeVisibilityBatch)), operation: semconv.MessagingOperationTypeSettle},

	"StartMessageMoveTask":  {handle: startMove},
	"CancelMessageMoveTask": {handle: cancelMove},
	"ListMessageMoveTasks":  {handle: listMoves},
}

// messageResult is the result of a send, and of any entry of a batch that succeeded.
type messageResult struct {
	ID                           string `json:"Id,omitzero" xml:"Id,omitempty"`
	MessageID                    string `json:"MessageId,omitzero" xml:"MessageId,omitempty"`
	MD5OfMessageBody             string `json:",omitzero" xml:",omitempty"`
	MD5OfMessageAttributes       string `json:",omitzero" xml:",omitempty"`
	MD5OfMessageSystemAttributes string `json:",omitzero" xml:",omitempty"`
	SequenceNumber               string `json:",omitzero" xml:",omitempty"`
}

func sentResult(id string, s sqs.Sent) messageResult {
	return messageResult{
		ID: id, MessageID: s.MessageID, SequenceNumber: s.SequenceNumber,
		MD5OfMessageBody: s.MD5OfBody, MD5OfMessageAttributes: s.MD5OfAttributes, MD5OfMessageSystemAttributes: s.MD5OfSystemAttributes,
	}
}

func send(x *exchange) (any, error) {
	sent, err := x.Engine.Send(x.ctx, x.call, x.queue, x.outgoing(x.in.message))
	return new(sentResult("", sent)), err
}

func sendBatch(x *exchange) (any, error) {
	sent, err := x.Engine.SendBatch(x.ctx, x.call, x.queue, convert(x.in.Entries, x.outgoing))
	result := &batchResult{of: x}
	for i, s := range sent {
		result.add(sentResult(x.in.Entries[i].ID, s), s.Err)
	}
	return result, err
}

type receivedMessage struct {
	MessageID              string `json:"MessageId" xml:"MessageId"`
	ReceiptHandle          string
	MD5OfBody              string
	Body                   string
	Attributes             attributeMap        `json:",omitempty" xml:"Attribute"`
	MD5OfMessageAttributes string              `json:",omitzero" xml:",omitempty"`
	MessageAttributes      messageAttributeMap `json:",omitempty" xml:"MessageAttribute"`
}

func receive(x *exchange) (any, error) {
	in := &x.in
	received, err := x.Engine.Receive(x.ctx, x.call, x.queue, sqs.ReceiveRequest{
		MaxMessages: in.MaxNumberOfMessages, VisibilityTimeout: in.VisibilityTimeout, WaitTimeSeconds: in.WaitTimeSeconds,
		SystemAttributeNames: slices.Concat(in.AttributeNames, in.MessageSystemAttributeNames), AttributeNames: in.MessageAttributeNames,
		AttemptID: in.ReceiveRequestAttemptID,
	})
	x.batch = new(len(received))
	return &struct {
		Messages []receivedMessage `json:",omitempty" xml:"Message"`
	}{convert(received, func(m sqs.Received) receivedMessage {
		return receivedMessage{
			MessageID: m.MessageID, ReceiptHandle: m.ReceiptHandle, MD5OfBody: m.MD5OfBody, Body: m.Body,
			Attributes: m.SystemAttributes, MD5OfMessageAttributes: m.MD5OfAttributes, MessageAttributes: m.Attributes,
		}
	})}, err
}

func deleteMessage(x *exchange) (any, error) {
	return nil, single(x.Engine.Delete(x.ctx, x.call, x.queue, []string{x.in.ReceiptHandle}))
}

func deleteBatch(x *exchange) (any, error) {
	return x.batchOf(x.Engine.Delete(x.ctx, x.call, x.queue, convert(x.in.Entries, func(m message) string { return m.ReceiptHandle })))
}

func changeVisibility(x *exchange) (any, error) {
	return nil, single(x.Engine.ChangeVisibility(x.ctx, x.call, x.queue, []sqs.VisibilityChange{x.in.change()}))
}

func changeVisibilityBatch(x *exchange) (any, error) {
	return x.batchOf(x.Engine.ChangeVisibility(x.ctx, x.call, x.queue, convert(x.in.Entries, message.change)))
}

// single returns the error of a call with one entry.
func single(entries []error, err error) error {
	if err != nil {
		return err
	}
	return entries[0]
}

func startMove(x *exchange) (any, error) {
	handle, err := x.Engine.StartMove(x.ctx, x.call, sqs.MoveRequest{
		SourceARN: x.in.SourceArn, DestinationARN: x.in.DestinationArn, MaxPerSecond: x.in.MaxNumberOfMessagesPerSecond,
	})
	return struct{ TaskHandle string }{handle}, err
}

func cancelMove(x *exchange) (any, error) {
	moved, err := x.Engine.CancelMove(x.ctx, x.call, x.in.TaskHandle)
	return struct{ ApproximateNumberOfMessagesMoved int64 }{moved}, err
}

type moveTask struct {
	TaskHandle                        string `json:",omitzero" xml:",omitempty"`
	Status                            string
	SourceArn                         string
	DestinationArn                    string `json:",omitzero" xml:",omitempty"`
	MaxNumberOfMessagesPerSecond      *int   `json:",omitzero" xml:",omitempty"`
	ApproximateNumberOfMessagesMoved  int64
	ApproximateNumberOfMessagesToMove int64
	FailureReason                     string `json:",omitzero" xml:",omitempty"`
	StartedTimestamp                  int64
}

func listMoves(x *exchange) (any, error) {
	tasks, err := x.Engine.MoveTasks(x.ctx, x.call, x.in.SourceArn, x.in.MaxResults)
	return struct {
		Results []moveTask `json:",omitempty" xml:"ListMessageMoveTasksResultEntry"`
	}{convert(tasks, func(t sqs.MoveTask) moveTask {
		return moveTask{
			TaskHandle: t.Handle, Status: t.Status, FailureReason: t.FailureReason, StartedTimestamp: t.StartedMillis,
			SourceArn: t.SourceARN, DestinationArn: t.DestinationARN, MaxNumberOfMessagesPerSecond: t.MaxPerSecond,
			ApproximateNumberOfMessagesMoved: t.Moved, ApproximateNumberOfMessagesToMove: t.ToMove,
		}
	})}, err
}

// onQueue sets exchange.queue from QueueUrl, or else from the path of the request.
func onQueue(next handler) handler {
	return func(x *exchange) (any, error) {
		if x.in.QueueURL == "" {
			if x.queue = lastSegment(x.r.URL.Path); x.queue == "" {
				return nil, sqs.Missing("QueueUrl")
			}
		} else if x.queue = queueName(x.in.QueueURL); x.queue == "" {
			return nil, invalidAddress.Errorf("The address %.200q is not valid: the URL or the name of a queue is allowed.", x.in.QueueURL)
		}
		return next(x)
	}
}

// queueName returns the name in a queue URL, which may be a bare name, or "" if it has none.
func queueName(address string) string {
	if !strings.Contains(address, "://") {
		return lastSegment(address)
	}
	u, err := url.Parse(address)
	if err != nil {
		return ""
	}
	return lastSegment(u.Path)
}

func lastSegment(path string) string {
	path = strings.TrimRight(path, "/")
	return path[strings.LastIndexByte(path, '/')+1:]
}

func (x *exchange) queueURL(name string) string {
	origin := x.origin
	if origin == "" {
		origin = x.scheme() + "://" + x.r.Host
	}
	return origin + "/" + sqs.Account + "/" + name
}

func (x *exchange) scheme() string {
	if x.r.TLS != nil {
		return "https"
	}
	return "http"
}

type urlResult struct {
	URL string `json:"QueueUrl" xml:"QueueUrl"`
}

func createQueue(x *exchange) (any, error) {
	x.queue = x.in.QueueName
	return urlResult{x.queueURL(x.queue)}, x.Engine.CreateQueue(x.ctx, x.call, x.queue, x.in.Attributes, x.in.Tags)
}

// getQueueURL ignores QueueOwnerAWSAccountId, because the access key decides whose queues a caller sees.
func getQueueURL(x *exchange) (any, error) {
	x.queue = x.in.QueueName
	return urlResult{x.queueURL(x.queue)}, x.Engine.FindQueue(x.ctx, x.call, x.queue)
}

func listQueues(x *exchange) (any, error) {
	names, next, err := x.Engine.ListQueues(x.ctx, x.call, x.in.QueueNamePrefix, x.in.page())
	return struct {
		URLs      []string `json:"QueueUrls,omitempty" xml:"QueueUrl"`
		NextToken string   `json:",omitzero" xml:",omitempty"`
	}{convert(names, x.queueURL), next}, err
}

func listSourceQueues(x *exchange) (any, error) {
	names, next, err := x.Engine.ListSourceQueues(x.ctx, x.call, x.queue, x.in.page())
	return struct {
		URLs      []string `json:"queueUrls,omitempty" xml:"QueueUrl"`
		NextToken string   `json:",omitzero" xml:",omitempty"`
	}{convert(names, x.queueURL), next}, err
}

func deleteQueue(x *exchange) (any, error) { return nil, x.Engine.DeleteQueue(x.ctx, x.call, x.queue) }

func purgeQueue(x *exchange) (any, error) { return nil, x.Engine.PurgeQueue(x.ctx, x.call, x.queue) }

func getAttributes(x *exchange) (any, error) {
	attributes, err := x.Engine.Attributes(x.ctx, x.call, x.queue, x.in.AttributeNames)
	return struct {
		Attributes attributeMap `json:",omitempty" xml:"Attribute"`
	}{attributes}, err
}

func setAttributes(x *exchange) (any, error) {
	return nil, x.Engine.SetAttributes(x.ctx, x.call, x.queue, x.in.Attributes)
}

func tagQueue(x *exchange) (any, error) { return nil, x.Engine.Tag(x.ctx, x.call, x.queue, x.in.Tags) }

func untagQueue(x *exchange) (any, error) {
	return nil, x.Engine.Untag(x.ctx, x.call, x.queue, x.in.TagKeys)
}

func listTags(x *exchange) (any, error) {
	tags, err := x.Engine.Tags(x.ctx, x.call, x.queue)
	return struct {
		Tags tagMap `json:",omitempty" xml:"Tag"`
	}{tags}, err
}

func addPermission(x *exchange) (any, error) {
	return nil, x.Engine.AddPermission(x.ctx, x.call, x.queue, x.in.Label, x.in.AWSAccountIDs, x.in.Actions)
}

func removePermission(x *exchange) (any, error) {
	return nil, x.Engine.RemovePermission(x.ctx, x.call, x.queue, x.in.Label)
}

const maxEntryIDLength = 80

var entryID = regexp.MustCompile(`^[A-Za-z0-9_-]+$`)

// onBatch checks the number of entries and their ids.
func onBatch(next handler) handler {
	return func(x *exchange) (any, error) {
		entries := x.in.Entries
		x.batch = new(len(entries))
		switch {
		case len(entries) == 0:
			return nil, emptyBatch.Errorf("The request must contain at least one %sRequestEntry.", x.name)
		case len(entries) > sqs.MaxBatch:
			return nil, tooManyEntries.Errorf("The request has %d entries, and at most %d are allowed.", len(entries), sqs.MaxBatch)
		}
		for i, e := range entries {
			switch {
			case len(e.ID) > maxEntryIDLength || !entryID.MatchString(e.ID):
				return nil, invalidEntryID.Errorf("The Id %.100q of entry %d is invalid: 1 to %d letters, digits, hyphens and underscores are allowed.",
					e.ID, i+1, maxEntryIDLength)
			case slices.ContainsFunc(entries[:i], func(earlier message) bool { return earlier.ID == e.ID }):
				return nil, entryIDsNotDistinct.Errorf("Id %s repeated: each entry needs its own.", e.ID)
			}
		}
		return next(x)
	}
}

type batchResult struct {
	Successful []messageResult `json:",omitempty"`
	Failed     []failedEntry   `json:",omitempty"`
	of         *exchange
}

type failedEntry struct {
	ID          string `json:"Id" xml:"Id"`
	SenderFault bool
	Code        string
	Message     string
}

func (b *batchResult) add(result messageResult, err error) {
	if err == nil {
		b.Successful = append(b.Successful, result)
		return
	}
	f := b.of.failureOf(err)
	b.Failed = append(b.Failed, failedEntry{ID: result.ID, SenderFault: f.senderFault(), Code: f.queryCode, Message: f.message})
}

// MarshalXML implements xml.Marshaler.
func (b *batchResult) MarshalXML(e *xml.Encoder, start xml.StartElement) error {
	return elements{{b.of.name + "ResultEntry", b.Successful}, {"BatchResultErrorEntry", b.Failed}}.MarshalXML(e, start)
}

// batchOf returns the result of a call whose entries have no result but their error.
func (x *exchange) batchOf(entries []error, err error) (any, error) {
	result := &batchResult{of: x}
	for i, failed := range entries {
		result.add(messageResult{ID: x.in.Entries[i].ID}, failed)
	}
	return result, err
}
