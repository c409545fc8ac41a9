package store

import (
	"context"
	"time"

	"github.com/queenmq/queen/services/internal/sqlcall"
)

// Replication describes a server's part in physical replication.
type Replication struct {
	// System is the system identifier, which a primary shares with its standbys.
	System, Database, User, ClusterName string
	Started, Now                        time.Time
	Standby                             bool
	// Timeline is 0 for a standby that does not stream.
	Timeline int64
	// Position is the WAL in bytes that a primary has flushed, or a standby has replayed.
	Position int64
	// Paused and Delayed describe the replay of a standby. ReadOnly is default_transaction_read_only.
	Paused, Delayed, ReadOnly bool
	// Slot and ConnInfo are those with which a standby streams. PostgreSQL hides the password.
	Slot, ConnInfo string
	// SynchronousNames is synchronous_standby_names.
	SynchronousNames string
	// Standbys stream from this server.
	Standbys []struct {
		Name    string
		Flushed int64
	}
	// Without SeesStatistics, no standby seems to stream.
	SeesStatistics, MayPromote bool
}

// This is no procedure, because it must also describe a server that was named by mistake.
const replicationQuery = `SELECT jsonb_build_object(
	'system', c.system_identifier::TEXT, 'database', current_database(), 'user', current_user, 'clusterName', current_setting('cluster_name'),
	'started', pg_postmaster_start_time(), 'now', clock_timestamp(), 'standby', r.standby,
	'timeline', CASE WHEN r.standby THEN w.received_tli ELSE ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::BIT(32)::BIGINT END,
	'position', CASE WHEN r.standby THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_flush_lsn() END - '0/0',
	'paused', CASE WHEN pg_is_in_recovery() THEN pg_is_wal_replay_paused() END, 'delayed', current_setting('recovery_min_apply_delay') <> '0',
	'readOnly', current_setting('default_transaction_read_only')::BOOLEAN, 'slot', w.slot_name, 'connInfo', w.conninfo,
	'synchronousNames', current_setting('synchronous_standby_names'),
	'standbys', (SELECT jsonb_agg(jsonb_build_object('name', s.application_name, 'flushed', s.flush_lsn - '0/0'))
	             FROM pg_stat_replication AS s WHERE s.state = 'streaming' AND s.flush_lsn IS NOT NULL),
	'seesStatistics', pg_has_role('pg_read_all_stats', 'USAGE'), 'mayPromote', has_function_privilege('pg_promote(boolean, integer)', 'EXECUTE'))
	FROM pg_control_system() AS c CROSS JOIN pg_is_in_recovery() AS r (standby) LEFT JOIN pg_stat_wal_receiver AS w ON w.status = 'streaming'`

// Replication reads the state of the server. It needs no schema.
func (s *Store) Replication(ctx context.Context) (r Replication, err error) {
	err = sqlcall.ForAll(s.db).Row(ctx, "read the state of replication", replicationQuery, nil, &r)
	return r, err
}

// Promote starts the promotion of the standby of a split. It does nothing on any other server.
func (s *Store) Promote(ctx context.Context) error {
	return sqlcall.ForAll(s.db).Row(ctx, "promote the standby", `SELECT CASE WHEN r_inactive AND pg_is_in_recovery() THEN pg_promote(FALSE) END
		FROM queen.split_cell_v1()`, nil, nil)
}

// ClientSessions describes the sessions of Queen's services, and of roles that may call queen.send.
func (s *Store) ClientSessions(ctx context.Context) (sessions []string, err error) {
	err = sqlcall.ForAll(s.db).Row(ctx, "list the sessions", `SELECT array_agg(format('process %s of %s as role %s', pid, to_json(application_name), to_json(usename)))
		FROM pg_stat_activity WHERE datname = current_database() AND backend_type = 'client backend'
		AND (application_name ~ '^queen-(broker|sweeper|maintainer)' OR usename <> session_user AND usesysid IN (SELECT role FROM queen.application_roles))`,
		nil, &sessions)
	return sessions, err
}

// MissingGrants returns the statements that would give the current role the privileges of a service (runtime_missing_v1).
func (s *Store) MissingGrants(ctx context.Context) (grants []string, err error) {
	err = sqlcall.ForAll(s.db).Row(ctx, "check the privileges", `SELECT queen.runtime_missing_v1(current_user)`, nil, &grants)
	return grants, err
}
