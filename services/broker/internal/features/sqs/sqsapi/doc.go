// Package sqsapi is the broker's front end for the Amazon SQS API. It identifies the caller, translates
// between two protocols and package sqs, and leaves the validation of values to that package.
//
//	exchange.go            the steps of a request
//	signature.go, keys.go  Signature Version 4, and the file of access keys
//	json.go, query.go      the protocols, which fill the same input (input.go) and encode the same results
//	actions.go             the table of actions and their handlers
//	errors.go              the table of errors
//	observe.go             metrics, spans and logs
package sqsapi
