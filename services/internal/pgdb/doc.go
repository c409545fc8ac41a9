// Package pgdb provides the PostgreSQL connection pool. It applies the session settings that every
// service needs, and runs named database calls under a timeout. It also follows the database through
// failovers (tracker.go, watch.go, search.go), and reports commits that no synchronous standby has
// (standby.go). It contains none of the queue's SQL.
package pgdb
