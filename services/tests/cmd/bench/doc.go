// Command bench measures the services against their performance targets.
// docs/performance.md describes how to run it and how it measures.
//
// It starts a private, durable PostgreSQL and runs the rows of one table, each
// with its own services and database. It prints every figure next to its target,
// with OK or MISS. With -b-env or -b-broker it compares configurations of the
// broker instead (ab.go).
//
// The driver shares the processors with the servers, so it is built to be cheap:
// requests are prebuilt, connections are reused, and responses are searched
// instead of parsed. Every response is still checked, and a failure makes its row
// a MISS.
//
// Start with rows.go, which lists the rows; row_*.go implement them. stack.go
// starts the servers, flow.go and load.go generate load, measure.go measures it
// in blocks, and report.go prints the results.
package main
