package main

import (
	"time"

	"github.com/queenmq/queen/services/tests/compare/internal/system"
)

const tableConditions = "conditions"

const (
	rowGroupsIdle       = "groups-idle"
	rowOrdinaryStandby  = "ordinary-standby"
	rowManyStandby      = "many-standby"
	rowOrdinarySnapshot = "ordinary-snapshot"
	rowFewSnapshot      = "few-snapshot"

	// standbyDelay is about the round trip to another availability zone and a flush there.
	standbyDelay = 3 * time.Millisecond
)

// conditionRows returns loads of the first table without traffic, or on a database that something slows down.
func conditionRows(divisor int) []row {
	named := namedRows(queueRows(divisor))
	standby := func(name, of string) row {
		return newRow(name, of+" with a synchronous standby that adds 3 ms to each commit", vary(named[of].load, func(l *load) { l.Standby = standbyDelay }))
	}
	snapshot := func(name, of string) row {
		return newRow(name, of+" beside an old snapshot that blocks vacuum", vary(named[of].load, func(l *load) { l.Snapshot = true })).against(of)
	}
	idle := load{Queues: 240, Groups: 10, IdleGroups: 2400, Partitions: ordinaryPartitions, Old: true, Brokers: 1}
	return []row{
		newRow(rowGroupsIdle, "240 queues without traffic, and a parked pop for each of their ten groups", with(idle, system.ParkedPops, 0)),
		standby(rowOrdinaryStandby, rowOrdinary), standby(rowManyStandby, rowMany),
		snapshot(rowOrdinarySnapshot, rowOrdinary), snapshot(rowFewSnapshot, rowFew),
	}
}
