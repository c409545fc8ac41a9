package findings

import (
	"context"
	"encoding/json"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/features/admin"
	"github.com/queenmq/queen/services/broker/internal/features/reports"
	"github.com/queenmq/queen/services/broker/internal/features/timers"
	"github.com/queenmq/queen/services/broker/internal/features/webhooks"
	"github.com/queenmq/queen/services/broker/internal/queues"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/sqlcall"
)

// Database calls the procedures for findings.
type Database struct{ DB *pgdb.DB }

func (s *Service) ownDB() Database               { return Database{s.DB.DB} }
func (s *Service) adminDB() admin.Database       { return admin.Database{DB: s.DB.DB} }
func (s *Service) queuesDB() queues.Database     { return queues.Database{DB: s.DB.DB} }
func (s *Service) reportsDB() reports.Database   { return reports.Database{DB: s.DB.DB} }
func (s *Service) timersDB() timers.Database     { return timers.Database{DB: s.DB.DB} }
func (s *Service) webhooksDB() webhooks.Database { return webhooks.Database{DB: s.DB.DB} }

// SuspensionSummary returns the cause of a tenant's suspension, and the unfinished suspensions of all
// tenants (suspension_summary_v1).
func (d Database) SuspensionSummary(ctx context.Context, tenant uuid.UUID) (json.RawMessage, error) {
	return sqlcall.For(d.DB, tenant).JSON(ctx, "read the suspensions", `SELECT queen.suspension_summary_v1($1)`, tenant)
}
