package pgdb

import (
	"context"
	"fmt"
	"strconv"

	"github.com/jackc/pgx/v5/pgconn"
)

// A timeline changes only with a restart or a promotion, so the first statement is enough to notice a
// change. The recovery from a crash of one backend keeps the start time, but resets the statistics.
const (
	identityQuery = `SELECT pg_catalog.concat(EXTRACT(epoch FROM pg_catalog.pg_postmaster_start_time()), ' ', d.oid),
		EXTRACT(epoch FROM a.stats_reset), pg_catalog.pg_is_in_recovery(),
		pg_catalog.current_setting('transaction_read_only'), pg_catalog.current_setting('synchronous_standby_names')
		FROM pg_catalog.pg_database AS d, pg_catalog.pg_stat_archiver AS a WHERE d.datname = pg_catalog.current_database();`
	timelineQuery = `SELECT c.system_identifier, pg_catalog.left(pg_catalog.pg_walfile_name(pg_catalog.pg_current_wal_lsn()), 8)
		FROM pg_catalog.pg_control_system() AS c WHERE NOT pg_catalog.pg_is_in_recovery();`
)

// role is what a server can do for its clients.
type role string

const (
	rolePrimary  role = "primary"
	roleReadOnly role = "read-only" // a primary with default_transaction_read_only
	roleStandby  role = "standby"
)

// identity describes the server behind a connection. While it stays the same, no commit is taken back.
type identity struct {
	instance string // the server's start time and the database's OID
	recovery string // changes with each crash recovery
	role     role
}

// serverState is what one connection has found out about its server.
type serverState struct {
	identity
	addr        string
	synchronous bool // the server names synchronous standbys
	// cluster is the system identifier, which a primary shares with its standbys. It is empty, and
	// timeline is 0, for a standby and for a server that does not reveal them.
	cluster  string
	timeline uint64
	cell     *cell // nil if unknown
}

// replacedBy reports whether other was promoted later than s, in the same cluster and cell.
func (s *serverState) replacedBy(other *serverState) bool {
	return s.cluster == other.cluster && s.timeline < other.timeline && !s.inOtherCell(other)
}

// readState asks the server behind conn. It needs no privilege and no session setting.
func (t *tracker) readState(ctx context.Context, conn *pgconn.PgConn) (*serverState, error) {
	query := identityQuery
	if !t.noTimeline.Load() {
		query += timelineQuery
	}
	results, err := conn.Exec(ctx, query).ReadAll()
	if len(results) > 0 && results[0].Err == nil && sqlState(err) != "" && !suspect(err) {
		// An operator or a managed service can withhold the functions of the second statement.
		t.noTimeline.Store(true)
		results, err = results[:1], nil
	}
	if err != nil {
		return nil, fmt.Errorf("identify the server: %w", err)
	}
	row := results[0].Rows[0]
	s := &serverState{
		identity: identity{instance: string(row[0]), recovery: string(row[1]), role: rolePrimary},
		addr:     conn.Conn().RemoteAddr().String(), synchronous: len(row[4]) > 0,
	}
	if string(row[2]) == "t" {
		s.role = roleStandby
	} else if string(row[3]) == "on" {
		s.role = roleReadOnly
	}
	if len(results) > 1 && len(results[1].Rows) > 0 {
		row = results[1].Rows[0]
		if s.timeline, err = strconv.ParseUint(string(row[1]), 16, 32); err != nil {
			return nil, fmt.Errorf("read the server's timeline: %w", err)
		}
		s.cluster = string(row[0])
	}
	return s, t.readCell(ctx, conn, s)
}
