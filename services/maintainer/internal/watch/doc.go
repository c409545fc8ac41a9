// Package watch polls the database and exports the gauges that alerts use: the health of
// PostgreSQL, queue backlogs and consumer group lag.
//
// Every replica polls and exports the same values, so alerts do not depend on the leader; aggregate
// them with max. A gauge disappears if no poll has succeeded for several minutes. Polling the group
// lag reads all partitions, so it is limited to a twentieth of the time.
package watch
