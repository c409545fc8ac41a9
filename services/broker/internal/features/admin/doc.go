// Package admin changes queues, consumer groups, dead letters and maintenance modes, and lists
// groups, held partitions and dead letters.
//
// Each method applies the entry rules to its Call and tells the caches of all brokers what has changed.
// A change to many partitions runs in steps, each with its own transaction and management slot, so that
// it never holds the locks of all partitions at once. Where a procedure returns a JSON document, the
// method returns it too.
package admin
