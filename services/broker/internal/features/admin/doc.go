// Package admin changes queues, consumer groups, dead letters and maintenance modes, and limits how
// many management calls use the database at once.
//
// Each method applies the entry rules to its Call and tells the caches of all brokers what has changed.
// A change to many partitions runs in steps, each with its own transaction and management slot, so that
// it never holds the locks of all partitions at once. Where a procedure returns a JSON document, the
// method returns it too.
package admin
