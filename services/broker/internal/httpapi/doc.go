// Package httpapi is the broker's HTTP API. It parses requests, passes them to the engine and
// writes the responses.
//
// Routes are registered in api.go and described in openapi.yaml. guard.go checks the caller of every
// request against the classes in access.go. The table in status.go maps every error to its HTTP
// status. body.go reads request bodies within memory budgets, and parking.go holds the connections
// of waiting pops.
//
// This package may import engine, cache and limits.
package httpapi
