// Package worker is the common runtime of the services that have no clients, the maintainer and the
// sweeper. It provides the command line, the database connection, the operations listener,
// readiness and graceful shutdown.
package worker
