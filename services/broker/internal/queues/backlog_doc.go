// Package backlog enforces the queue option maxSize: it rejects pushes to a queue that has too
// many pending messages.
//
// A broker keeps a list of the bounded queues, and a count of pending messages for each one that it
// pushes to. Pushes trigger the reads that refresh both, so an idle broker sends no query. A
// rejection always rests on a count from the database that is at most BacklogMaxAge old. Without one, as
// during an outage, pushes are accepted.
package queues
