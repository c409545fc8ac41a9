package sqsapi

import (
	"slices"

	"github.com/queenmq/queen/services/broker/internal/features/sqs"
)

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
	sent, err := x.Engine.Send(x.ctx, x.call, x.queue, x.in.outgoing())
	return new(sentResult("", sent)), err
}

func sendBatch(x *exchange) (any, error) {
	sent, err := x.Engine.SendBatch(x.ctx, x.call, x.queue, convert(x.in.Entries, message.outgoing))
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
