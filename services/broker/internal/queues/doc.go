// Package queues caches what a broker knows about queues: their options, the names of their partitions, and
// how full they are. Any of it may be stale or vanish without losing or reordering a message.
//
// # Options
//
// Settings caches the options of queues. It is the broker's only reader of them.
//
// An entry is dropped when this broker or a peer announces a change, and expires after MaxAge
// in case that hint was lost. A decision that must be exact uses Read, or is left to SQL.
//
// ReadConfigure reads the request that sets them, and ReadDefaults the defaults of new queues.
//
// # Size limits
//
// Backlog enforces the queue option maxSize: it rejects pushes to a queue that has too
// many pending messages.
//
// A broker keeps a list of the bounded queues, and a count of pending messages for each one that it
// pushes to. Pushes trigger the reads that refresh both, so an idle broker sends no query. A
// rejection always rests on a count from the database that is at most BacklogMaxAge old. Without one, as
// during an outage, pushes are accepted.
package queues
