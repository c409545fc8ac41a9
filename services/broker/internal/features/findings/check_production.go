package findings

import (
	"context"
	"fmt"

	"github.com/queenmq/queen/services/internal/sqlcall"
)

// The checks of this file are about settings that suit a trial and can hurt in production. They run
// only with Options.Production. docs/install.md lists them as a checklist.

// setting adds a finding about one such setting.
func (c *checker) setting(problem, advice string) {
	c.add(Finding{Kind: kindProduction, Severity: Warning, Problem: problem, Advice: advice})
}

func (c *checker) authentication(context.Context) error {
	security := c.Config.Security
	switch {
	case security.Enabled && security.AllowWeakSecret:
		c.setting("The broker accepts a secret for tokens that is short enough to be guessed.",
			"Set JWT_SECRET to the output of `openssl rand -hex 32`, and remove JWT_ALLOW_WEAK_SECRET.")
	case !security.Enabled && !security.TenantHeader: // the header comes from a proxy that authenticates
		c.setting("Anyone who reaches a broker can read and delete all messages.",
			"Set JWT_SECRET in place of JWT_ENABLED=false, or auth.enabled=true in the chart.")
	}
	return nil
}

func (c *checker) defaults(ctx context.Context) error {
	type view struct {
		Effective struct {
			queueRetention
			RetryDelay, RetryMaxDelay, RetryLimit int64
		}
	}
	v, err := read(ctx, c, "queue defaults", func(ctx context.Context) (view, error) {
		return decode[view](sqlcall.For(c.DB.DB, c.tenant).JSON(ctx, "read queue defaults", `SELECT queen.queue_defaults_view_v1($1)`, c.tenant))
	})
	if err != nil {
		return err
	}
	if d := v.Effective; min(d.RetryDelay, d.RetryMaxDelay, d.RetryLimit) == 0 {
		c.setting("New queues give a failed message up without any delay.", "Run `queenctl defaults set --retry-delay 2s --retry-limit 10`, or correct broker.queueDefaults in the chart.")
	}
	if !v.Effective.deletes() {
		c.setting("New queues never delete a message, so the database only grows.", "Run `queenctl defaults set --recommended`, or set broker.queueDefaults in the chart.")
	}
	return nil
}

func (c *checker) brokers(context.Context) error {
	if !c.Config.Mesh.On() {
		c.setting("The broker is in no mesh, so it shares no work with other brokers and learns of their messages late.",
			"Run two or more brokers. Give them and the sweepers QUEEN_MESH_PEERS and the same QUEEN_SYNC_SECRET, or set hints.enabled in the chart.")
	} else if len(c.Cluster.Peers()) == 0 {
		c.setting("The broker sees no other broker, so Queen is unavailable while it restarts.",
			"Run two or more brokers, with broker.replicas in the chart. If they run, check QUEEN_MESH_PEERS, the secret and the mesh port.")
	}
	if c.Config.Server.ShutdownDelay == 0 {
		c.setting("The broker closes its port as soon as it is told to stop, so a restart fails some requests.",
			"Set QUEEN_SHUTDOWN_DELAY_MS to the time that your load balancer needs to remove it, such as 5000.")
	}
	return nil
}

func (c *checker) sweeper(context.Context) error {
	if !c.Config.Mesh.On() || !c.Mesh.Sweepers() {
		c.setting("No sweeper is in the mesh. Without one, timers, schedules, delayed pushes and queen.send are late or wait for ever.",
			"Start queen-sweeper with the QUEEN_MESH_PEERS and the QUEEN_SYNC_SECRET of the brokers.")
	}
	return nil
}

func (c *checker) postgresSettings(ctx context.Context) error {
	risks := [][3]string{
		{"fsync", "a crash can corrupt the database", "Set fsync to on."},
		{"synchronous_commit", "a crash can lose confirmed messages", "Unset QUEEN_KEEP_SYNCHRONOUS_COMMIT."},
		{"autovacuum", "Queen's tables grow and get slower", "Set autovacuum to on."},
		{"track_counts", "autovacuum does not work", "Set track_counts to on."},
	}
	names := []string{"is_superuser"}
	for _, risk := range risks {
		names = append(names, risk[0])
	}
	settings, err := read(ctx, c, "the settings for production", func(ctx context.Context) (map[string]string, error) {
		return c.Store.Settings(ctx, names...)
	})
	for _, risk := range risks {
		if settings[risk[0]] == "off" {
			c.setting(fmt.Sprintf("PostgreSQL runs with %s off, so %s.", risk[0], risk[1]), risk[2])
		}
	}
	if settings["is_superuser"] == "on" {
		c.setting("The broker connects as a superuser, so its password opens the whole server.",
			"Create a role for Queen, as docs/configuration.md describes.")
	}
	return err
}
