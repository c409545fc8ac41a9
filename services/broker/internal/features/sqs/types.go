package sqs

// Account is the account in every queue URL and ARN.
const Account = "000000000000"

// The limits of a request.
const (
	// MaxBatch is the largest number of messages in one request or response.
	MaxBatch = 10
	// MaxMessageBytes limits one message, and also the messages of a batch together.
	MaxMessageBytes = 1 << 20
)

// Attribute is the value of a message attribute.
type Attribute struct {
	DataType    string
	StringValue string `json:",omitempty"`
	BinaryValue []byte `json:",omitempty"`
}

// Outgoing is a message to send. Here and in the other requests, nil stands for an absent parameter.
type Outgoing struct {
	Body             string
	DelaySeconds     *int
	Attributes       map[string]Attribute
	SystemAttributes map[string]Attribute
	GroupID          *string
	DeduplicationID  *string
	// RequestTrace is the trace header of the request, which applies if the message has none.
	RequestTrace string
}

// Sent is the result for one Outgoing. Texts that do not apply are empty.
type Sent struct {
	MessageID             string
	SequenceNumber        string
	MD5OfBody             string
	MD5OfAttributes       string
	MD5OfSystemAttributes string
	// Err is the *Error of a batch entry that was rejected.
	Err error
}

// ReceiveRequest holds the parameters of a receive.
type ReceiveRequest struct {
	MaxMessages       *int
	VisibilityTimeout *int
	WaitTimeSeconds   *int
	// SystemAttributeNames holds both AttributeNames and MessageSystemAttributeNames.
	SystemAttributeNames []string
	AttributeNames       []string
	AttemptID            string
}

// Received is a delivered message with the attributes that the receive asked for.
type Received struct {
	MessageID        string
	ReceiptHandle    string
	Body             string
	MD5OfBody        string
	SystemAttributes map[string]string
	Attributes       map[string]Attribute
	MD5OfAttributes  string
}

// VisibilityChange hides a received message for some seconds from now.
type VisibilityChange struct {
	ReceiptHandle     string
	VisibilityTimeout *int
}

// Page selects a part of a list of queues.
type Page struct {
	MaxResults *int
	NextToken  string
}

// MoveRequest holds the parameters of a move task.
type MoveRequest struct {
	SourceARN      string
	DestinationARN string
	MaxPerSecond   *int
}

// MoveTask describes a move task. Texts that do not apply are empty.
type MoveTask struct {
	MoveRequest
	Handle        string
	Status        string
	Moved, ToMove int64
	FailureReason string
	StartedMillis int64
}

// valueOr returns an optional parameter, or its default.
func valueOr[T any](given *T, otherwise T) T {
	if given == nil {
		return otherwise
	}
	return *given
}

// optional treats an empty text as an absent parameter.
func optional(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}
