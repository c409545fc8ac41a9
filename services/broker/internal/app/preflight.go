package app

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/queenmq/queen/services/broker/internal/config"
	env "github.com/queenmq/queen/services/internal/config"
	"github.com/queenmq/queen/services/internal/schema"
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
	// The remaining checks read tables and functions that schemas before the previous release do not have.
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
// knows whether they do, so these checks stop preflight but not the start of a broker.
func (a *App) checkClients(ctx context.Context) error {
	var steps []error
	ask := func(name, format string, args ...any) {
		if !slices.Contains(a.cfg.Server.Confirmed(), name) {
			steps = append(steps, fmt.Errorf("%s add %s to QUEEN_PREFLIGHT_CONFIRM, or with Helm to preflight.confirm", fmt.Sprintf(format, args...), name))
		}
	}
	tokens := a.cfg.Security
	if !tokens.Enabled && env.IsLoopback(a.cfg.Server.BindAddr) && a.cfg.Server.Sites.Hosts == "" {
		ask(config.ConfirmLoopback, "without tokens, this release serves only this machine under the name localhost or an IP address, so either set "+
			"JWT_SECRET, or JWT_ENABLED=false and QUEEN_BIND_ADDR=0.0.0.0 to stay open, or QUEEN_ALLOWED_HOSTS to the names that a local proxy sends, "+
			"or if no client needs that,")
	}
	if tokens.QueuesClaim != "" {
		ask(config.ConfirmQueuesClaim, `with JWT_QUEUES_CLAIM, this release rejects tokens without the claim %q, so give it to all of them, `+
			`with "*" for all queues, and then`, tokens.QueuesClaim)
	}
	if tokens.RejectsAudiences() {
		ask(config.ConfirmAudience, "with JWT_PUBLIC_KEY, this release rejects tokens that have the claim aud, so either set JWT_AUDIENCE to their value, "+
			"or if none has it,")
	}
	senders, err := schema.PlaintextSenders(ctx, a.db.DB)
	for _, s := range senders {
		ask(config.ConfirmSend, "the role %s may call queen.send for a queue that encrypts, which this release rejects, so either let those payloads "+
			"wait in the clear by running `%s` as the schema's owner, or push all such messages through a broker and then",
			strings.Join(s.Roles, " or "), s.Allow)
	}
	return errors.Join(append(steps, err)...)
}
