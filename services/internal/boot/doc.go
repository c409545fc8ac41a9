// Package boot connects a service to its database. It waits for PostgreSQL and then for the schema,
// exports pool metrics, and closes the pool within a deadline.
package boot
