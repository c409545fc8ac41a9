package check

import (
	"context"
	"errors"
	"fmt"

	"github.com/queenmq/queen/pkg/client"
)

// errOtherCell skips the steps that write. It is the normal state of a cell that a split has created.
var errOtherCell = errors.New("the default tenant lives in another cell")

// ownTenant returns the tenant as which the broker serves the check.
func (c *check) ownTenant(ctx context.Context) (string, error) {
	var me struct{ Tenant string }
	err := c.read(ctx, func(ctx context.Context) error { return c.sdk.Do(ctx, client.Request{Path: "/auth/me"}, &me) })
	return me.Tenant, err
}

// requireTenant fails if the broker ignores the header for --tenant.
func (c *check) requireTenant(ctx context.Context) error {
	own, err := c.ownTenant(ctx)
	if err == nil && own != c.tenant {
		return errors.New("--tenant needs a broker with QUEEN_TENANCY_HEADER; otherwise pass a token of the tenant with --token")
	}
	return err
}

// inOtherCell reports whether the check runs as the default tenant, and a split has left that in another cell.
func (c *check) inOtherCell(ctx context.Context) bool {
	if own, err := c.ownTenant(ctx); err != nil || own != client.DefaultTenant {
		return false
	}
	tenant, err := c.sdk.Tenant(ctx, client.DefaultTenant)
	return err == nil && tenant.Cause == client.CauseOtherCell
}

// findings checks what can be known without a tenant to write for.
func (c *check) findings(ctx context.Context) (string, error) {
	var report client.FindingsReport
	err := c.read(ctx, func(ctx context.Context) (err error) {
		report, err = c.sdk.Findings(ctx, client.FindingsOptions{Fresh: true})
		return err
	})
	if err != nil || len(report.Findings) == 0 {
		return "the broker reports no problem", err
	}
	worst := report.Findings[0]
	if worst.Severity == "error" {
		return "", fmt.Errorf("%s %s", shorten(worst.Problem), shorten(worst.Advice))
	}
	return "only warnings, such as: " + shorten(worst.Problem), nil
}
