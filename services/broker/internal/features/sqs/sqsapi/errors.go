package sqsapi

import (
	"cmp"
	"errors"
	"net/http"
	"strings"

	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/deliver"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/features/admin"
	"github.com/queenmq/queen/services/broker/internal/features/sqs"
	"github.com/queenmq/queen/services/broker/internal/httpapi"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/produce"
	"github.com/queenmq/queen/services/broker/internal/queues"
	"github.com/queenmq/queen/services/internal/envelope"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/wire"
)

// The codes that the front end raises, besides those of the engine.
const (
	missingAction        sqs.Code = "MissingAction"
	invalidAction        sqs.Code = "InvalidAction"
	invalidAddress       sqs.Code = "InvalidAddress"
	unsupportedOperation sqs.Code = "UnsupportedOperation"
	serialization        sqs.Code = "SerializationException"
	malformedQueryString sqs.Code = "MalformedQueryString"
	requestTimeout       sqs.Code = "RequestTimeoutException"
	requestAborted       sqs.Code = "RequestAbortedException"

	emptyBatch          sqs.Code = "EmptyBatchRequest"
	tooManyEntries      sqs.Code = "TooManyEntriesInBatchRequest"
	invalidEntryID      sqs.Code = "InvalidBatchEntryId"
	entryIDsNotDistinct sqs.Code = "BatchEntryIdsNotDistinct"

	missingToken        sqs.Code = "MissingAuthenticationToken"
	incompleteSignature sqs.Code = "IncompleteSignature"
	unknownKey          sqs.Code = "InvalidClientTokenId"
	wrongSignature      sqs.Code = "SignatureDoesNotMatch"
	accessDenied        sqs.Code = "AccessDenied"

	throttled       sqs.Code = "RequestThrottled"
	internalFailure sqs.Code = "InternalFailure"
)

const servicePrefix = "AWS.SimpleQueueService."

// errorTable has the status of each code, and its spelling in the Query protocol. What it leaves out is
// 400 and the code itself.
var errorTable = map[sqs.Code]struct {
	status    int
	queryCode string
}{
	sqs.QueueDoesNotExist:     {queryCode: servicePrefix + "NonExistentQueue"},
	sqs.QueueNameExists:       {queryCode: "QueueAlreadyExists"},
	sqs.InvalidParameterValue: {queryCode: "InvalidParameterValue"},
	sqs.MissingParameter:      {queryCode: "MissingParameter"},
	sqs.BatchRequestTooLong:   {queryCode: servicePrefix + string(sqs.BatchRequestTooLong)},
	sqs.MessageNotInflight:    {queryCode: servicePrefix + string(sqs.MessageNotInflight)},
	emptyBatch:                {queryCode: servicePrefix + string(emptyBatch)},
	tooManyEntries:            {queryCode: servicePrefix + string(tooManyEntries)},
	invalidEntryID:            {queryCode: servicePrefix + string(invalidEntryID)},
	entryIDsNotDistinct:       {queryCode: servicePrefix + string(entryIDsNotDistinct)},
	unsupportedOperation:      {queryCode: servicePrefix + string(unsupportedOperation)},
	serialization:             {queryCode: "MalformedInput"},

	missingToken:               {status: http.StatusForbidden},
	unknownKey:                 {status: http.StatusForbidden},
	wrongSignature:             {status: http.StatusForbidden},
	accessDenied:               {status: http.StatusForbidden},
	throttled:                  {status: http.StatusForbidden},
	sqs.OverLimit:              {status: http.StatusForbidden},
	sqs.ReceiptHandleIsInvalid: {status: http.StatusNotFound},
	sqs.ResourceNotFound:       {status: http.StatusNotFound},
	invalidAddress:             {status: http.StatusNotFound},
	malformedQueryString:       {status: http.StatusNotFound},
	requestTimeout:             {status: http.StatusRequestTimeout},
	internalFailure:            {status: http.StatusInternalServerError},
	sqs.ServiceUnavailable:     {status: http.StatusServiceUnavailable},
}

// failure describes the response to an error.
type failure struct {
	code      sqs.Code
	queryCode string
	status    int
	message   string
}

func (f failure) senderFault() bool { return f.status < http.StatusInternalServerError }

func (f failure) party() string {
	if f.senderFault() {
		return "Sender"
	}
	return "Receiver"
}

func (x *exchange) failureOf(err error) failure {
	code, message := x.classify(err)
	row := errorTable[code]
	return failure{
		code: code, queryCode: cmp.Or(row.queryCode, string(code)), status: cmp.Or(row.status, http.StatusBadRequest),
		message: strings.ToValidUTF8(message, "\uFFFD"), // it may quote the request
	}
}

// classify gives every error a code and a text for the client. The first matching row applies.
func (x *exchange) classify(err error) (sqs.Code, string) {
	var (
		rejected  *sqs.Error
		forbidden *entry.ForbiddenError
		refusal   *wire.RejectionError
		malformed *wire.Error
	)
	noKey, lacksKey := sqlcall.MissingKey(err)
	switch {
	case errors.As(err, &rejected):
		return rejected.Code, rejected.Message
	case errors.As(err, &forbidden):
		return accessDenied, "The access key may not call " + x.name + ": " + forbidden.Detail + "."
	case errors.As(err, &malformed):
		return sqs.InvalidParameterValue, malformed.Text
	case errors.Is(err, limits.ErrTooLarge) && x.name == actionSendBatch:
		return sqs.BatchRequestTooLong, err.Error()
	case errors.Is(err, limits.ErrTooLarge), errors.Is(err, limits.ErrTooManyItems):
		return sqs.InvalidParameterValue, err.Error()
	case errors.Is(err, httpapi.ErrSlowBody):
		return requestTimeout, err.Error()
	case errors.Is(err, httpapi.ErrCutOff), errors.Is(err, httpapi.ErrFraming), x.ctx.Err() != nil: // a disconnect makes other calls fail
		return requestAborted, "The request is incomplete, or its client has closed the connection."

	// An outage comes before overload, because some clients take any 403 for wrong credentials.
	case sqlcall.Suspended(err), dbcall.Unavailable(err):
		return sqs.ServiceUnavailable, "Try again later: " + dbcall.Detail(err) + "."
	case errors.As(err, &refusal) && refusal.Code == queues.CodeQueueFull:
		return throttled, refusal.Detail
	case overloaded(err) && x.action.sends:
		return throttled, overloadedText
	case overloaded(err):
		return sqs.ServiceUnavailable, overloadedText
	case lacksKey:
		return sqs.ServiceUnavailable, noKey
	}
	for _, cause := range temporary {
		if errors.Is(err, cause) {
			return sqs.ServiceUnavailable, "Try again later: " + cause.Error() + "."
		}
	}
	return internalFailure, "The request failed; the broker has logged the cause with the request id."
}

// temporary lists the other errors after which the same request can succeed.
var temporary = []error{
	sqlcall.ErrLocked, envelope.ErrUnknownKey, produce.ErrUnavailable, produce.ErrMaintenance, deliver.ErrPool, admin.ErrMaintenance, entry.ErrNotStored,
}

const overloadedText = "Try again later: the broker is overloaded."

func overloaded(err error) bool {
	return errors.Is(err, limits.ErrOverloaded) || errors.Is(err, limits.ErrMemoryBusy) || errors.Is(err, limits.ErrResponses)
}
