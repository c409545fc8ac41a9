// Package audit runs pushes, transactions, keys, timers, queen.send and consumers against an
// installation whose database fails, and compares what was confirmed with what is stored.
//
// Unlike package soak, it assumes that every failed request may have taken effect, and it knows
// which order a spool keeps. It therefore remembers the outcome of every write, and reads all
// partitions back at the end.
//
// StartTenant runs the load for one tenant of a cell that is split.
// Strict is a smaller load, for failures that must not cause any error.
package audit
