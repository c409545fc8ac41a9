package admin

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"

	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/sqlcall"
)

// QueueDefaults returns the defaults that the caller's new queues get.
func (s *Service) QueueDefaults(ctx context.Context, call *entry.Call) (json.RawMessage, error) {
	if err := call.Enter(entry.Read); err != nil {
		return nil, err
	}
	return s.deps.Slots.Read(ctx, "read of queue defaults", entry.ErrProcedure, func(ctx context.Context) (json.RawMessage, error) {
		return sqlcall.For(s.deps.DB, call.Tenant).JSON(ctx, "read queue defaults", `SELECT queen.queue_defaults_view_v1($1)`, call.Tenant)
	})
}

// SetQueueDefaults replaces the caller's own defaults with options from queues.ReadDefaults, or deletes them if that is
// nil. It returns the defaults that apply afterwards.
func (s *Service) SetQueueDefaults(ctx context.Context, call *entry.Call, options json.RawMessage) (json.RawMessage, error) {
	if err := call.Enter(entry.Configure); err != nil {
		return nil, err
	}
	return s.deps.Slots.Run(ctx, "write of queue defaults", entry.ErrProcedure, func(ctx context.Context) (json.RawMessage, error) {
		return sqlcall.For(s.deps.DB, call.Tenant).Confirmed().JSON(ctx, "write queue defaults",
			`SELECT queen.queue_defaults_put_v1($1, NULLIF($2, '')::JSONB)`, call.Tenant, string(options))
	})
}

// InstallQueueDefaults stores the defaults of the installation. They are in the database
// because sweepers and older brokers create queues too.
func (s *Service) InstallQueueDefaults(ctx context.Context, options json.RawMessage) error {
	former, err := sqlcall.ForAll(s.deps.DB).JSON(ctx, "store queue defaults", `SELECT queen.queue_defaults_install_v1($1::JSONB)`, string(options))
	if err != nil {
		return fmt.Errorf("store QUEEN_QUEUE_DEFAULTS: %w", err)
	}
	if former != nil {
		s.deps.Logger.InfoContext(ctx, "QUEEN_QUEUE_DEFAULTS has replaced the defaults of new queues",
			slog.String(logging.KeyValue, string(options)), slog.String(logging.KeyReason, "they were "+string(former)))
	}
	return nil
}
