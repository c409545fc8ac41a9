package app

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/queenmq/queen/pkg/schema"
	"github.com/queenmq/queen/services/broker/internal/config"
)

// Preflight checks that this release can take the database over, and closes the App. It changes nothing.
func (a *App) Preflight(ctx context.Context) error {
	return errors.Join(a.preflight(ctx), a.close(ctx))
}

func (a *App) preflight(ctx context.Context) error {
	if err := a.db.Connect(ctx); err != nil {
		return err
	}
	err := schema.Check(ctx, a.db.DB)
	if err == nil {
		return a.core.KeyWatch.Verify(ctx)
	}
	if !errors.Is(err, schema.ErrNotReady) { // otherwise the upgrade applies the schema
		return err
	}
	if err := a.checkKey(ctx, false); err != nil {
		return err
	}
	// No older release keeps serving during the upgrade, and their schemas lack what the remaining checks read.
	generation, err := schema.Installed(ctx, a.db.DB)
	if err != nil || generation < schema.MinCompatible {
		return err
	}
	if err := a.core.KeyWatch.Verify(ctx); err != nil || generation >= schema.Generation {
		return err
	}
	return a.checkClients(ctx)
}

// checkClients names the changes since the previous release that may reject this installation's clients. Only the operator
// knows whether they do, so the start of a broker does not depend on them.
func (a *App) checkClients(ctx context.Context) error {
	var steps []error
	ask := func(name, format string, args ...any) {
		if !slices.Contains(a.cfg.Server.Confirmed(), name) {
			steps = append(steps, fmt.Errorf("%s add %s to QUEEN_PREFLIGHT_CONFIRM, or with Helm to preflight.confirm", fmt.Sprintf(format, args...), name))
		}
	}
	tokens := a.cfg.Security
	if tokens.QueuesClaim != "" {
		ask(config.ConfirmQueuesClaim, `with JWT_QUEUES_CLAIM, this release rejects tokens without the claim %q, so give it to all of them, `+
			`with "*" for all queues, and then`, tokens.QueuesClaim)
	}
	if tokens.RejectsAudiences() {
		ask(config.ConfirmAudience, "with JWT_PUBLIC_KEY, this release rejects tokens that have the claim aud, so either set JWT_AUDIENCE to their value, "+
			"or if none has it,")
	}
	roles, allow, err := schema.PlaintextSenders(ctx, a.db.DB)
	if len(roles) > 0 {
		ask(config.ConfirmSend, "this release rejects queen.send for a queue that encrypts, which %s may call, so either let those payloads wait "+
			"in the clear by running `%s` as the schema's owner, or if nobody makes such calls,", strings.Join(roles, " and "), allow)
	}
	return errors.Join(append(steps, err)...)
}
