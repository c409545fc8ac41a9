package split

import (
	"context"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/sqlcall"
)

// Database calls the procedures for splits.
type Database struct{ DB *pgdb.DB }

// Phase says how far a split has come. 028_tenants/split.sql describes the phases.
type Phase string

// The phases of the old cell, and then the two of the copy.
const (
	SplitSuspending Phase = "suspending"
	SplitSuspended  Phase = "suspended"
	SplitPromoting  Phase = "promoting"
	SplitCommitted  Phase = "committed"
	SplitFinished   Phase = "finished"
	SplitAbandoned  Phase = "abandoned"
	SplitPromoted   Phase = "promoted"
	SplitActive     Phase = "active"
)

// Record is the latest split that a database knows of, or zero. The methods that change a split return
// the latest one, which shows whether the change has applied.
type Record struct {
	ID    uuid.UUID
	Phase Phase
	// Tenants move. Kept are those of them that the operator had suspended before.
	Tenants, Kept []uuid.UUID
	// Standby holds the ServerIDs of the server that no service may use.
	Standby []string
	// Copy is the installation id of the new cell, from the promotion on.
	Copy uuid.UUID
}

// Unfinished reports whether the split keeps its tenants suspended until it is repeated or abandoned.
func (s Record) Unfinished() bool {
	return s.Phase != "" && s.Phase != SplitFinished && s.Phase != SplitAbandoned && s.Phase != SplitActive
}

// Cell describes a database with the schema.
type Cell struct {
	// Installation is zero if no service has needed one yet.
	Installation uuid.UUID
	// ServerIDs tell the server from its standbys (split_server_ids_v1).
	ServerIDs []string
	Split     Record
}

// Cell reads the state that a split depends on. It also works on a standby.
func (d Database) Cell(ctx context.Context) (c Cell, err error) {
	err = sqlcall.ForAll(d.DB).Row(ctx, "read the cell", `SELECT jsonb_build_object('serverIDs', queen.split_server_ids_v1(), 'split', queen.split_v1(),
		'installation', (SELECT value FROM queen.system_state WHERE key = 'cluster_id'))`, nil, &c)
	return c, err
}

// SplitObstacles says why some of the tenants cannot move (split_obstacles_v1).
func (d Database) SplitObstacles(ctx context.Context, tenants []uuid.UUID) (obstacles []string, err error) {
	err = sqlcall.For(d.DB, tenants...).Row(ctx, "check the tenants", `SELECT queen.split_obstacles_v1($1)`, []any{tenants}, &obstacles)
	return obstacles, err
}

// ApplicationRoles returns the roles that may call queen.send for one of some tenants.
func (d Database) ApplicationRoles(ctx context.Context, tenants []uuid.UUID) (roles []string, err error) {
	err = sqlcall.For(d.DB, tenants...).Row(ctx, "read the roles of applications", `SELECT array_agg(DISTINCT COALESCE(role_name, role::REGROLE::TEXT))
		FROM queen.application_roles WHERE tenant_id = ANY ($1)`, []any{tenants}, &roles)
	return roles, err
}

// Writers describes the open transactions that a suspension of some tenants would wait for (tenants_writers_v1).
func (d Database) Writers(ctx context.Context, tenants []uuid.UUID) (writers []string, err error) {
	err = sqlcall.For(d.DB, tenants...).Row(ctx, "list the writers", `SELECT array_agg(CASE r_pid WHEN 0 THEN 'prepared transaction ' || r_transaction
		ELSE format('transaction %s of PostgreSQL process %s', r_transaction, r_pid) END) FROM queen.tenants_writers_v1($1)`, []any{tenants}, &writers)
	return writers, err
}

// BeginSplit suspends the tenants for a new split, unless one is unfinished (split_begin_v1).
func (d Database) BeginSplit(ctx context.Context, tenants []uuid.UUID, standby []string) (Record, error) {
	return changeSplit(ctx, sqlcall.For(d.DB, tenants...), "begin the split", `SELECT queen.split_begin_v1($1, $2)`, tenants, standby)
}

// ConfirmSplit returns the latest split once the synchronous standbys have it (split_lock_v1).
func (d Database) ConfirmSplit(ctx context.Context) (Record, error) {
	return changeSplit(ctx, sqlcall.ForAll(d.DB), "confirm the split", `SELECT queen.split_lock_v1()`)
}

// AdvanceSplit moves the old cell from the phase of split to the next one (split_advance_v1).
func (d Database) AdvanceSplit(ctx context.Context, split Record) (Record, error) {
	return changeSplit(ctx, sqlcall.ForAll(d.DB), "advance the split", `SELECT queen.split_advance_v1($1, $2, $3)`, split.ID, split.Phase, split.Copy)
}

// AbandonSplit resumes the tenants of a split if it is in one of the phases (split_abandon_v1).
func (d Database) AbandonSplit(ctx context.Context, id uuid.UUID, freeStandby bool, phases ...Phase) (Record, error) {
	return changeSplit(ctx, sqlcall.ForAll(d.DB), "abandon the split", `SELECT queen.split_abandon_v1($1, $2, $3)`, id, phases, freeStandby)
}

// RecordPromotion lets a copy that has the completed suspension choose its installation id (split_promoted_v1).
func (d Database) RecordPromotion(ctx context.Context, id uuid.UUID) (Record, error) {
	return changeSplit(ctx, sqlcall.ForAll(d.DB), "record the promotion", `SELECT queen.split_promoted_v1($1)`, id)
}

// ActivateCopy makes the copy of a committed split the new cell, and reports whether the database is that
// cell now (split_activate_v1).
func (d Database) ActivateCopy(ctx context.Context, split Record) (active bool, err error) {
	err = sqlcall.ForAll(d.DB).Confirmed().Row(ctx, "activate the copy", `SELECT queen.split_activate_v1($1)`, []any{split.Copy}, &active)
	return active, err
}

func changeSplit(ctx context.Context, caller sqlcall.Caller, name, call string, args ...any) (latest Record, err error) {
	err = caller.Confirmed().Row(ctx, name, call, args, &latest)
	return latest, err
}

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
func (d Database) Replication(ctx context.Context) (r Replication, err error) {
	err = sqlcall.ForAll(d.DB).Row(ctx, "read the state of replication", replicationQuery, nil, &r)
	return r, err
}

// Promote starts the promotion of the standby of a split. It does nothing on any other server.
func (d Database) Promote(ctx context.Context) error {
	return sqlcall.ForAll(d.DB).Row(ctx, "promote the standby", `SELECT CASE WHEN r_inactive AND pg_is_in_recovery() THEN pg_promote(FALSE) END
		FROM queen.split_cell_v1()`, nil, nil)
}

// ClientSessions describes the sessions of Queen's services, and of roles that may call queen.send.
func (d Database) ClientSessions(ctx context.Context) (sessions []string, err error) {
	err = sqlcall.ForAll(d.DB).Row(ctx, "list the sessions", `SELECT array_agg(format('process %s of %s as role %s', pid, to_json(application_name), to_json(usename)))
		FROM pg_stat_activity WHERE datname = current_database() AND backend_type = 'client backend'
		AND (application_name ~ '^queen-(broker|sweeper|maintainer)' OR usename <> session_user AND usesysid IN (SELECT role FROM queen.application_roles))`,
		nil, &sessions)
	return sessions, err
}

// MissingGrants returns the statements that would give the current role the privileges of a service (runtime_missing_v1).
func (d Database) MissingGrants(ctx context.Context) (grants []string, err error) {
	err = sqlcall.ForAll(d.DB).Row(ctx, "check the privileges", `SELECT queen.runtime_missing_v1(current_user)`, nil, &grants)
	return grants, err
}

// SpoolReport describes a spool that holds, or may hold, messages of some tenants.
type SpoolReport struct {
	// ID names the spool's folder.
	ID     uuid.UUID
	Broker string // its QUEEN_SERVER_ID
	// Messages counts those of the tenants at ReportedAt. With 0, the spool has not confirmed that it still has none.
	Messages   int64
	ReportedAt time.Time
}

// SpoolsHolding returns the spools that hold messages of some tenants (spools_holding_v1). It adds those that may,
// because they have neither stopped nor reported after since, a time of the database, with knowledge of all
// suspensions. A running broker reports every second, so repeat the call with the same since.
func (d Database) SpoolsHolding(ctx context.Context, tenants []uuid.UUID, since time.Time) (spools []SpoolReport, err error) {
	err = sqlcall.For(d.DB, tenants...).Do(ctx, "read spool reports", func(ctx context.Context, conn *pgx.Conn) error {
		rows, err := conn.Query(ctx, `SELECT * FROM queen.spools_holding_v1($1, $2)`, tenants, since)
		if err == nil {
			spools, err = pgx.CollectRows(rows, pgx.RowToStructByPos[SpoolReport])
		}
		return err
	})
	return spools, err
}
