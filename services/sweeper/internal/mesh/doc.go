// Package mesh connects a sweeper to the hint mesh. It receives hints about due timers and changed
// switches, and sends hints about partitions with new messages.
//
// A lost hint needs no recovery. The sweeper probes the database every second, and brokers poll
// while pops are waiting (invariant lost-hints).
package mesh
