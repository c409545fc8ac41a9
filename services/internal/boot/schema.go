package boot

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"strings"
	"time"

	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/schema"
	"github.com/queenmq/queen/services/internal/sqlcall"
)

// forever is longer than any process runs.
const forever time.Duration = math.MaxInt64

// InstallSchema applies this build's schema, and then grants the given roles the privileges that
// the services need. If PostgreSQL becomes unavailable, it retries and keeps the progress made. The
// wait limits when an attempt may start but not its duration, because upgrading a large database
// can take long. It waits for the locks of other sessions without a limit, since that holds up nobody.
func (d *Database) InstallSchema(ctx context.Context, roles ...string) error {
	apply := func(context.Context) error {
		if err := d.applySchema(ctx); err != nil {
			return err
		}
		return d.grant(ctx, roles)
	}
	return d.retryFor(ctx, d.wait, componentSchema, apply, func(err error) bool {
		return !incompatible(err) && !errors.Is(err, schema.ErrNoRole) &&
			!errors.Is(err, schema.ErrDamaged) && sqlcall.Classify(err) == sqlcall.Transient
	})
}

func (d *Database) applySchema(ctx context.Context) error {
	began := time.Now()
	res, err := schema.Apply(ctx, d.DB, schema.Options{Logger: d.log})
	switch {
	case err != nil:
		return fmt.Errorf("apply schema: %w", err)
	case res.Newer:
		d.log.WarnContext(ctx, "the database has a newer schema that is compatible with this version; nothing was applied",
			slog.Int(logging.KeyGeneration, res.Found), slog.Int(logging.KeyOwn, schema.Generation))
	case len(res.Repaired) > 0:
		d.log.WarnContext(ctx, "the schema was damaged and has been repaired",
			slog.Any(logging.KeyObjects, res.Repaired), slog.Int(logging.KeyApplied, len(res.Applied)))
	default:
		d.log.InfoContext(ctx, "schema is up to date", slog.Int(logging.KeyApplied, len(res.Applied)),
			slog.Duration(logging.KeyElapsed, time.Since(began)))
	}
	return nil
}

func (d *Database) grant(ctx context.Context, roles []string) error {
	granted, err := schema.Grant(ctx, d.DB, roles...)
	if err != nil {
		return fmt.Errorf("QUEEN_RUNTIME_ROLE: %w", err)
	}
	if len(granted) > 0 {
		d.log.InfoContext(ctx, "granted missing privileges to the runtime role", slog.Int(logging.KeyCount, len(granted)),
			slog.String(logging.KeyStatement, strings.Join(granted, "; ")))
	}
	return nil
}

// RequireSchema waits for another process to apply the schema, and fails after the configured wait.
func (d *Database) RequireSchema(ctx context.Context) error { return d.checkSchema(ctx, d.wait) }

// AwaitSchema waits indefinitely for the schema. It is for services that never apply it and may
// start long before those that do. It fails only if the database is incompatible or has lost data.
func (d *Database) AwaitSchema(ctx context.Context) error { return d.checkSchema(ctx, forever) }

func (d *Database) checkSchema(ctx context.Context, wait time.Duration) error {
	if err := d.retryFor(ctx, wait, componentSchema, d.Usable, func(err error) bool { return !incompatible(err) }); err != nil {
		return err
	}
	err := d.WhileAway(ctx, func(ctx context.Context) error { return schema.RepairCopy(ctx, d.DB, schema.Options{Logger: d.log}) })
	if errors.Is(err, schema.ErrDamaged) {
		return err
	}
	// The schema is usable, so no other failure must keep the service from starting.
	if err != nil && ctx.Err() == nil {
		d.log.WarnContext(ctx, "if the database was restored or copied, run `queen-broker migrate`", logging.Err(err))
	}
	return nil
}

// Usable returns nil if the database responds and has a schema compatible with this build. It also
// warns about settings that have become unsafe since startup, a full disk and row-level security.
func (d *Database) Usable(ctx context.Context) error {
	if err := schema.Check(ctx, d.DB); err != nil {
		return err
	}
	d.checkConditions(ctx)
	return d.checkSettings(ctx)
}

// incompatible reports whether err means that this build can never use this database.
func incompatible(err error) bool {
	return errors.Is(err, schema.ErrTooNew) || errors.Is(err, schema.ErrServerTooOld) || errors.Is(err, schema.ErrEncoding) ||
		errors.Is(err, pgdb.ErrTransactionPooler) || errors.Is(err, pgdb.ErrReplicaRole) ||
		errors.Is(err, pgdb.ErrNoTLS) || pgdb.RefusedTLS(err)
}
