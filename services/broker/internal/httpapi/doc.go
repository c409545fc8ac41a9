// Package httpapi is the broker's HTTP front end. It holds what every request passes: the router and the
// identification of the caller (router.go), the reading of bodies within the memory budgets, the table that maps
// errors to statuses (status.go), and the metrics and spans. openapi.yaml describes the API.
//
// It serves push, pop, fetch and ack itself (messages.go, pop.go). Features add their own routes, with the helpers
// in request.go, query.go and respond.go, so this package imports none of them. The tests in this folder
// run the routes of all features.
//
//	listener  the port, TLS, connections and their deadlines, and parked connections
//	fastpath  a small HTTP/1.1 server for connections that only push, pop and ack
//	auth      verifies tokens
package httpapi
