package findings

import (
	"context"
	"fmt"
	"slices"
)

func (c *checker) spool(context.Context) error {
	stats := c.Spool.Stats()
	if n := stats.Pending - stats.Suspended; n > 0 {
		c.add(Finding{
			Kind: "spool", Severity: Warning,
			Problem: fmt.Sprintf("The broker's spool holds %s.", counted(n, "message")),
			Advice:  "It drains when the database is reachable and push maintenance is off. Keep this broker and its disk until then.",
		})
	}
	if stats.Suspended > 0 {
		c.add(Finding{
			Kind: "spool", Severity: Warning,
			Problem: fmt.Sprintf("The broker's spool holds %s of suspended tenants.", counted(stats.Suspended, "message")),
			Advice:  "Keep its disk until the tenants are resumed or erased. If one has moved, deliver its messages to the new cell as docs/spool.md describes.",
		})
	}
	if stats.Unwritten > 0 {
		c.add(Finding{
			Kind: "spool", Severity: Warning,
			Problem: fmt.Sprintf("The broker could not spool %s since it started.", counted(stats.Unwritten, "message")),
			Advice:  "Check the free space in FILE_BUFFER_DIR, and FILE_BUFFER_MAX_BYTES. Producers must send those messages again, with the same transaction ids.",
		})
	}
	return nil
}

// reloadFlags applies the stored modes and switches, which another broker may just have changed.
func (c *checker) reloadFlags(ctx context.Context) error {
	_, err := read(ctx, c, "flags", func(ctx context.Context) (struct{}, error) {
		c.Quotas.RefreshSwitches(ctx)
		return struct{}{}, c.Modes.Read(ctx)
	})
	return err
}

func (c *checker) maintenance(ctx context.Context) error {
	err := c.reloadFlags(ctx)
	if c.Modes.PushMaintenance() {
		c.add(Finding{
			Kind: "maintenance", Severity: Error,
			Problem: "Push maintenance is on, so no push reaches the database.",
			Advice:  "When the work is done, run `queenctl maintenance off`.",
		})
	}
	if c.Modes.PopMaintenance() {
		c.add(Finding{
			Kind: "maintenance", Severity: Error,
			Problem: "Pop maintenance is on, so nothing is delivered.",
			Advice:  "When the work is done, run `queenctl maintenance off --pop`.",
		})
	}
	return err
}

func (c *checker) switches(ctx context.Context) error {
	err := c.reloadFlags(ctx)
	state := c.Quotas.Switches()
	for _, s := range []struct {
		on           bool
		name, effect string
	}{
		{state.KV, "kv", "key operations are rejected"},
		{state.TimersSchedule, "timersSchedule", "new timers and schedules are rejected"},
		{state.TimersFire, "timersFire", "no timer or schedule fires"},
	} {
		if !s.on {
			c.add(Finding{
				Kind: "switch", Severity: Warning,
				Problem: fmt.Sprintf("The switch %s is off, so %s.", s.name, s.effect),
				Advice:  fmt.Sprintf(`To switch it on, POST {%q:true} to /api/v1/system/kv-timers.`, s.name),
			})
		}
	}
	if !c.Ephemeral.Status().Enabled {
		c.add(Finding{
			Kind: "switch", Severity: Warning,
			Problem: "Ephemeral queues are switched off.",
			Advice:  `To switch them on, POST {"enabled":true} to /api/v1/system/ephemeral.`,
		})
	}
	return err
}

// metrics reports the states that otherwise only the broker's metrics show.
func (c *checker) metrics(ctx context.Context) error {
	if n := c.Spool.Stats().FailedFiles; n > 0 {
		c.add(Finding{
			Kind: "spool", Severity: Warning,
			Problem: fmt.Sprintf("The spool could not drain %s.", counted(n, "file")),
			Advice:  "The folder failed in FILE_BUFFER_DIR has the only copy of their messages. The broker's log has the reason, and docs/spool.md the steps.",
		})
	}
	if c.DB.LoginFailing() {
		c.add(Finding{
			Kind: "database", Severity: Error,
			Problem: "New logins to the database fail, so the broker depends on its open connections.",
			Advice:  "Update the broker's password or certificates. Its log has the reason.",
		})
	}
	if err := c.encryption(ctx); err != nil {
		return err
	}
	return c.durability(ctx)
}

func (c *checker) encryption(ctx context.Context) error {
	state, err := read(ctx, c, "encryption keys", c.Store.EncryptionState)
	keys := c.DB.Keys()
	if missing := slices.DeleteFunc(slices.Clone(state.NeededKeys), keys.Has); len(missing) > 0 {
		c.add(Finding{
			Kind: "encryption", Severity: Error,
			Problem: fmt.Sprintf("The broker lacks %s that stored data needs.", counted(len(missing), "encryption key")),
			Advice:  "Put the current key into QUEEN_ENCRYPTION_KEY, and earlier ones into QUEEN_ENCRYPTION_OLD_KEYS.",
		})
	}
	if state.Queues > 0 && keys.Current() == nil {
		c.add(Finding{
			Kind: "encryption", Severity: Error,
			Problem: "The broker has no key, so it rejects the messages of queues with encryptionEnabled.",
			Advice:  "Set QUEEN_ENCRYPTION_KEY for brokers and sweepers.",
		})
	}
	return err
}
