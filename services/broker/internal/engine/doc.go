// Package engine groups the handling of each kind of request, independent of HTTP.
//
//	entry            the rules that every call passes: roles, audit, budgets and validation
//	messages         what front ends call to push, pop, fetch, ack and run transactions
//	admin            what they call to change queues, groups, dead letters and modes
//	tenants          what they call to list, suspend, resume and erase tenants
//	sqs              the queues, messages and move tasks of the SQS API
//	webhooks         stores webhooks, and consumes their groups through messages and admin
//
//	push, pop, ack   store, lease and acknowledge messages
//	fetch            reads partitions from an offset
//	spool            keeps pushes on disk while the database is away
//	transact         runs pushes, acks, keys and timers in one transaction
//	streams          registers queries, reads their state and commits their cycles
//	txpush           prepares the pushes of transactions and cycles
//	ephemeral        keeps queues in memory and forwards requests to their owners
//	kv, timers       key/value state and timers
//	schedules        stores and reads schedules
//	deadletter       stores dead letters and replays them
//	holds            lists held partitions and skips messages
//	browse, scrape   show messages and installation-wide metrics
//	grouplist        sorts and pages the consumer groups
//	polling          records which groups are polling
//	namematch        finds a text in names, in any letter case
//	findings         decides what is wrong with the installation
//	mint, errtext    generate ids and per-item error texts for the others
//
// These packages may import each other, fusion, notify, peers, cache, limits and dbcall. The tests in
// this folder run them together against PostgreSQL.
package engine
