package sqsapi

import "github.com/queenmq/queen/services/broker/internal/features/sqs"

// The limits of a request in either protocol.
const (
	// maxRequestBytes has room for the largest message with every character escaped, which for base64 in
	// JSON takes eight times its size. A batch of ten such messages without escapes fits too, so that its
	// client gets to read why it is rejected.
	maxRequestBytes = 12 * sqs.MaxMessageBytes
	// maxParameters bounds the memory of a parsed request. The largest valid batch has about 500.
	maxParameters = 2000
)

var errTooManyParameters = sqs.InvalidParameterValue.Errorf("The request has more than %d parameters.", maxParameters)

// input holds the parameters of any action, because a name has the same type in all of them.
type input struct {
	message
	Entries []message

	QueueURL        string `json:"QueueUrl"`
	QueueName       string
	QueueNamePrefix string
	MaxResults      *int
	NextToken       string

	Attributes     map[string]string
	AttributeNames []string
	Tags           map[string]string `json:",case:ignore"` // CreateQueue spells it "tags"
	TagKeys        []string
	Label          string
	AWSAccountIDs  []string `json:"AWSAccountIds"`
	Actions        []string

	MaxNumberOfMessages         *int
	WaitTimeSeconds             *int
	MessageAttributeNames       []string
	MessageSystemAttributeNames []string
	ReceiveRequestAttemptID     string `json:"ReceiveRequestAttemptId"`

	SourceArn                    string
	DestinationArn               string
	MaxNumberOfMessagesPerSecond *int
	TaskHandle                   string
}

// message holds the parameters that concern one message, in a single action or an entry of a batch.
type message struct {
	ID                      string `json:"Id"`
	MessageBody             content
	DelaySeconds            *int
	MessageAttributes       map[string]attribute
	MessageSystemAttributes map[string]attribute
	MessageGroupID          *string `json:"MessageGroupId"`
	MessageDeduplicationID  *string `json:"MessageDeduplicationId"`
	ReceiptHandle           string
	VisibilityTimeout       *int
}

type attribute struct {
	DataType    string
	StringValue content
	BinaryValue []byte
}

// content is text of a message. If it is not valid Unicode, it reaches the engine as invalid UTF-8, so that
// only its entry of a batch fails. Any other such text fails the request with notUnicode.
type content string

func notUnicode(parameter string) error {
	return sqs.InvalidParameterValue.Errorf("The parameter %.100q is not valid Unicode: UTF-8 without unpaired surrogates is allowed.", parameter)
}

func (in *input) page() sqs.Page { return sqs.Page{MaxResults: in.MaxResults, NextToken: in.NextToken} }

func (x *exchange) outgoing(m message) sqs.Outgoing {
	return sqs.Outgoing{
		Body: string(m.MessageBody), DelaySeconds: m.DelaySeconds, GroupID: m.MessageGroupID, DeduplicationID: m.MessageDeduplicationID,
		Attributes: engineAttributes(m.MessageAttributes), SystemAttributes: engineAttributes(m.MessageSystemAttributes),
		RequestTrace: x.r.Header.Get("X-Amzn-Trace-Id"),
	}
}

func (m message) change() sqs.VisibilityChange {
	return sqs.VisibilityChange{ReceiptHandle: m.ReceiptHandle, VisibilityTimeout: m.VisibilityTimeout}
}

func engineAttributes(sent map[string]attribute) map[string]sqs.Attribute {
	if len(sent) == 0 {
		return nil
	}
	all := make(map[string]sqs.Attribute, len(sent))
	for name, a := range sent {
		all[name] = sqs.Attribute{DataType: a.DataType, StringValue: string(a.StringValue), BinaryValue: a.BinaryValue}
	}
	return all
}

// convert applies f to each item. It returns nil if there is none.
func convert[From, To any](items []From, f func(From) To) []To {
	if len(items) == 0 {
		return nil
	}
	converted := make([]To, len(items))
	for i, item := range items {
		converted[i] = f(item)
	}
	return converted
}
