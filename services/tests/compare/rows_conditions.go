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
	rowManySnapshot     = "many-snapshot"
	rowFewQuiet         = "few-quiet"
	rowFewSnapshot      = "few-snapshot"
	rowFew1000Snapshot  = "few1000-snapshot"

	// standbyDelay is about the round trip to another availability zone and a flush there.
	standbyDelay = 3 * time.Millisecond
)

// conditionRows returns loads of the first table without traffic, or on a database that something slows down.
func conditionRows(divisor int) []row {
	named := namedRows(queueRows(divisor))
	named[rowFewQuiet] = newRow(rowFewQuiet, "few, and a second queue with 100 messages a second on 1,000 partitions", vary(fewLoad, func(l *load) {
		l.Quiet, l.Hot, l.Queues = 100, l.Partitions, 2
		l.Producers, l.Partitions, l.Consumers = l.Producers+l.Quiet, 1000*l.Queues, l.Consumers*l.Queues
	}))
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
		snapshot(rowOrdinarySnapshot, rowOrdinary), snapshot(rowManySnapshot, rowMany), named[rowFewQuiet], snapshot(rowFewSnapshot, rowFewQuiet),
		newRow(rowFew1000Snapshot, "few at 1,000 messages a second, beside an old snapshot that blocks vacuum",
			vary(fewLoad, func(l *load) { l.Rate, l.Producers, l.Random, l.Snapshot = 1000, 1000, true, true })),
	}
}
