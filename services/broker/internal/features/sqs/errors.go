package sqs

import "fmt"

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
