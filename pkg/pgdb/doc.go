// Package pgdb provides the PostgreSQL connection pool. It applies the session settings that every
// service needs, and runs named database calls under a timeout. It contains none of the queue's
// SQL.
package pgdb
