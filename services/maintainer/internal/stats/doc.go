// Package stats keeps queen.stats up to date. It refreshes the statistics of all queues, namespaces
// and tasks, and less often measures their retained bytes.
//
// Every replica runs it. A database lock serializes the replicas and the schedules are stored in
// the database, so two replicas do no more work than one, and either can continue without the
// other.
package stats
