// Package partitions maps partition ids to queue and partition names, for requests that carry only
// the id.
package queues
