// Package httpapi is the broker's HTTP front end. This package holds what every request passes: the
// router, the identification of the caller (guard.go), the table that maps errors to statuses
// (status.go), and the metrics and spans. openapi.yaml describes the API.
//
//	routes    the handlers, each of which parses, calls the engine and renders
//	listener  the port, TLS, connections and their deadlines, and parked connections
//	fastpath  a small HTTP/1.1 server for connections that only push, pop and ack
//	reqbody   reads and decompresses request bodies
//	auth      verifies tokens
//
// These packages may import engine, cache and limits. The tests in this folder run them together.
package httpapi
