package pgdb

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
)

// The parts of a server's state, each of which is one statement.
const (
	partIdentity = iota
	partRecovery
	partTimeline
	stateParts
)

// stateQueries has the statement of each part. An operator or a hosted service can withhold the functions
// of all but the first. A timeline changes only with a restart or a promotion, so the first is enough to
// notice those. The recovery from a crash of one backend keeps the start time, but resets the statistics.
var stateQueries = [stateParts]string{ //nolint:gochecknoglobals // a constant
	partIdentity: `SELECT pg_catalog.concat(` + serverStart + `, ' ', d.oid), pg_catalog.pg_is_in_recovery(),
		pg_catalog.current_setting('transaction_read_only'), pg_catalog.current_setting('synchronous_standby_names')
		FROM pg_catalog.pg_database AS d WHERE d.datname = pg_catalog.current_database();`,
	partRecovery: `SELECT EXTRACT(epoch FROM a.stats_reset) FROM pg_catalog.pg_stat_archiver AS a;`,
	partTimeline: `SELECT c.system_identifier, pg_catalog.left(pg_catalog.pg_walfile_name(pg_catalog.pg_current_wal_lsn()), 8)
		FROM pg_catalog.pg_control_system() AS c WHERE NOT pg_catalog.pg_is_in_recovery();`,
}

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
	recovery string // changes with each crash recovery; empty if the server does not reveal it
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

// readState asks the server behind conn. It needs no privilege and no session setting. A server whose identity is
// the known one is not asked for its timeline again.
func (t *tracker) readState(ctx context.Context, conn *pgconn.PgConn) (s *serverState, err error) {
	known := t.current()
	if known != nil {
		if s, err = t.readStateUpTo(ctx, conn, partTimeline); err != nil {
			return nil, err
		}
		s.cluster, s.timeline = known.cluster, known.timeline
	}
	if known == nil || known.identity != s.identity {
		if s, err = t.readStateUpTo(ctx, conn, stateParts); err != nil {
			return nil, err
		}
	}
	return s, t.readCell(ctx, conn, s)
}

// readStateUpTo reads the parts before end.
func (t *tracker) readStateUpTo(ctx context.Context, conn *pgconn.PgConn, end int) (*serverState, error) {
	rows, err := t.readParts(ctx, conn, end)
	if err != nil {
		return nil, fmt.Errorf("identify the server: %w", err)
	}
	row := rows[partIdentity]
	s := &serverState{
		identity: identity{instance: string(row[0]), role: rolePrimary},
		addr:     conn.Conn().RemoteAddr().String(), synchronous: len(row[3]) > 0,
	}
	if string(row[1]) == "t" {
		s.role = roleStandby
	} else if string(row[2]) == "on" {
		s.role = roleReadOnly
	}
	if row = rows[partRecovery]; row != nil {
		s.recovery = string(row[0])
	}
	if row = rows[partTimeline]; row != nil && len(row[1]) > 0 {
		if s.timeline, err = strconv.ParseUint(string(row[1]), 16, 32); err != nil {
			return nil, fmt.Errorf("read the server's timeline: %w", err)
		}
		s.cluster = string(row[0])
	}
	return s, nil
}

// readParts returns the row of each part before end, or nil if it has none. It does not ask again for a part that
// the server withholds.
func (t *tracker) readParts(ctx context.Context, conn *pgconn.PgConn, end int) (rows [stateParts][][]byte, err error) {
	var asked []int
	var script strings.Builder
	for part, query := range stateQueries[:end] {
		if !t.withheld[part].Load() {
			asked = append(asked, part)
			script.WriteString(query)
		}
	}
	results, err := conn.Exec(ctx, script.String()).ReadAll()
	for i, part := range asked {
		switch {
		case i < len(results) && results[i].Err == nil:
			if len(results[i].Rows) > 0 {
				rows[part] = results[i].Rows[0]
			}
		case part != partIdentity && unsupported(err):
			t.withheld[part].Store(true)
			return t.readParts(ctx, conn, end)
		default:
			return rows, err
		}
	}
	return rows, err
}
