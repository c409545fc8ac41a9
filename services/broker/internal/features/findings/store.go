package findings

import (
	"context"

	"github.com/queenmq/queen/services/internal/sqlcall"
)

// databaseState is what can stop messages although the database responds.
type databaseState struct {
	diskFull bool
	// rowSecurity lists the tables with row-level security, and hidden those in which the broker may miss rows.
	rowSecurity, hidden []string
}

func (s *Service) readDatabaseState(ctx context.Context) (state databaseState, err error) {
	err = sqlcall.ForAll(s.DB.DB).Row(ctx, "check the disk and row-level security",
		`SELECT queen.disk_full_v1(), array_agg(r_table ORDER BY r_table), array_agg(r_table ORDER BY r_table) FILTER (WHERE r_hides)
			FROM queen.row_security_v1()`, nil, &state.diskFull, &state.rowSecurity, &state.hidden)
	return state, err
}

func (s *Service) readRolesWithoutStandby(ctx context.Context) (roles []string, err error) {
	err = sqlcall.ForAll(s.DB.DB).Row(ctx, "list the roles that wait for no standby", `SELECT ARRAY(SELECT queen.roles_without_standby_v1() ORDER BY 1)`, nil, &roles)
	return roles, err
}
