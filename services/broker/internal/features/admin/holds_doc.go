// Package holds lists the partitions that are paused, halted or waiting for a consumer group, and
// skips the message at the head of one. Both need the contents of a segment, which SQL cannot read.
package admin
