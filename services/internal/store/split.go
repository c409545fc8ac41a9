package store

import (
	"context"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/sqlcall"
)

// SplitPhase says how far a split has come. 028_tenants/split.sql describes the phases.
type SplitPhase string

// The phases of the old cell, and then the two of the copy.
const (
	SplitSuspending SplitPhase = "suspending"
	SplitSuspended  SplitPhase = "suspended"
	SplitPromoting  SplitPhase = "promoting"
	SplitCommitted  SplitPhase = "committed"
	SplitFinished   SplitPhase = "finished"
	SplitAbandoned  SplitPhase = "abandoned"
	SplitPromoted   SplitPhase = "promoted"
	SplitActive     SplitPhase = "active"
)

// Split is the latest split that a database knows of, or zero. The methods that change a split return
// the latest one, which shows whether the change has applied.
type Split struct {
	ID    uuid.UUID
	Phase SplitPhase
	// Tenants move. Kept are those of them that the operator had suspended before.
	Tenants, Kept []uuid.UUID
	// Standby holds the ServerIDs of the server that no service may use.
	Standby []string
	// Copy is the installation id of the new cell, from the promotion on.
	Copy uuid.UUID
}

// Unfinished reports whether the split keeps its tenants suspended until it is repeated or abandoned.
func (s Split) Unfinished() bool {
	return s.Phase != "" && s.Phase != SplitFinished && s.Phase != SplitAbandoned && s.Phase != SplitActive
}

// Cell describes a database with the schema.
type Cell struct {
	// Installation is zero if no service has needed one yet.
	Installation uuid.UUID
	// ServerIDs tell the server from its standbys (split_server_ids_v1).
	ServerIDs []string
	Split     Split
}

// Cell reads the state that a split depends on. It also works on a standby.
func (s *Store) Cell(ctx context.Context) (c Cell, err error) {
	err = sqlcall.ForAll(s.db).Row(ctx, "read the cell", `SELECT jsonb_build_object('serverIDs', queen.split_server_ids_v1(), 'split', queen.split_v1(),
		'installation', (SELECT value FROM queen.system_state WHERE key = 'cluster_id'))`, nil, &c)
	return c, err
}

// SplitObstacles says why some of the tenants cannot move (split_obstacles_v1).
func (s *Store) SplitObstacles(ctx context.Context, tenants []uuid.UUID) (obstacles []string, err error) {
	err = sqlcall.For(s.db, tenants...).Row(ctx, "check the tenants", `SELECT queen.split_obstacles_v1($1)`, []any{tenants}, &obstacles)
	return obstacles, err
}

// ApplicationRoles returns the roles that may call queen.send for one of some tenants.
func (s *Store) ApplicationRoles(ctx context.Context, tenants []uuid.UUID) (roles []string, err error) {
	err = sqlcall.For(s.db, tenants...).Row(ctx, "read the roles of applications", `SELECT array_agg(DISTINCT COALESCE(role_name, role::REGROLE::TEXT))
		FROM queen.application_roles WHERE tenant_id = ANY ($1)`, []any{tenants}, &roles)
	return roles, err
}

// Writers describes the open transactions that a suspension of some tenants would wait for (tenants_writers_v1).
func (s *Store) Writers(ctx context.Context, tenants []uuid.UUID) (writers []string, err error) {
	err = sqlcall.For(s.db, tenants...).Row(ctx, "list the writers", `SELECT array_agg(CASE r_pid WHEN 0 THEN 'prepared transaction ' || r_transaction
		ELSE format('transaction %s of PostgreSQL process %s', r_transaction, r_pid) END) FROM queen.tenants_writers_v1($1)`, []any{tenants}, &writers)
	return writers, err
}

// BeginSplit suspends the tenants for a new split, unless one is unfinished (split_begin_v1).
func (s *Store) BeginSplit(ctx context.Context, tenants []uuid.UUID, standby []string) (Split, error) {
	return changeSplit(ctx, sqlcall.For(s.db, tenants...), "begin the split", `SELECT queen.split_begin_v1($1, $2)`, tenants, standby)
}

// ConfirmSplit returns the latest split once the synchronous standbys have it (split_lock_v1).
func (s *Store) ConfirmSplit(ctx context.Context) (Split, error) {
	return changeSplit(ctx, sqlcall.ForAll(s.db), "confirm the split", `SELECT queen.split_lock_v1()`)
}

// AdvanceSplit moves the old cell from the phase of split to the next one (split_advance_v1).
func (s *Store) AdvanceSplit(ctx context.Context, split Split) (Split, error) {
	return changeSplit(ctx, sqlcall.ForAll(s.db), "advance the split", `SELECT queen.split_advance_v1($1, $2, $3)`, split.ID, split.Phase, split.Copy)
}

// AbandonSplit resumes the tenants of a split if it is in one of the phases (split_abandon_v1).
func (s *Store) AbandonSplit(ctx context.Context, id uuid.UUID, freeStandby bool, phases ...SplitPhase) (Split, error) {
	return changeSplit(ctx, sqlcall.ForAll(s.db), "abandon the split", `SELECT queen.split_abandon_v1($1, $2, $3)`, id, phases, freeStandby)
}

// RecordPromotion lets a copy that has the completed suspension choose its installation id (split_promoted_v1).
func (s *Store) RecordPromotion(ctx context.Context, id uuid.UUID) (Split, error) {
	return changeSplit(ctx, sqlcall.ForAll(s.db), "record the promotion", `SELECT queen.split_promoted_v1($1)`, id)
}

// ActivateCopy makes the copy of a committed split the new cell, and reports whether the database is that
// cell now (split_activate_v1).
func (s *Store) ActivateCopy(ctx context.Context, split Split) (active bool, err error) {
	err = sqlcall.ForAll(s.db).Confirmed().Row(ctx, "activate the copy", `SELECT queen.split_activate_v1($1)`, []any{split.Copy}, &active)
	return active, err
}

func changeSplit(ctx context.Context, caller sqlcall.Caller, name, call string, args ...any) (latest Split, err error) {
	err = caller.Confirmed().Row(ctx, name, call, args, &latest)
	return latest, err
}
