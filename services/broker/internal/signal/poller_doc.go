// Package poller finds, for all waiting requests of a broker, what nothing has announced: a write whose hint was lost
// or never sent, an expired lease, the end of a delay (invariant lost-hints).
//
// Each kind of question is a Poll, with one statement for all who wait. The polls run independently, so a slow one
// delays no other, and each is limited to a share of the time. A poll for which nobody waits sends nothing.
//
//	changes      which queues were written, changed, or have a retry delay that ends; see Changes
//	partitions   pops of one partition (package pop)
//	labels       pops by namespace and task
//	queues       pops of a whole queue, if there is no hot list
//	leases       whether queen.ack has ended a lease, when a pop asks (package hotlist)
//	fetches      positions of waiting fetches (package fetch)
//	SQS          queues with waiting receives (package sqs)
package signal
