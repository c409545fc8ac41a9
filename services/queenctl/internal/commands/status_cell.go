package commands

import (
	"context"
	"fmt"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/output"
)

// ownTenantInOtherCell reports whether the caller is an operator whose own tenant lives in another cell.
func (a *app) ownTenantInOtherCell(ctx context.Context) bool {
	var me struct{ Tenant string }
	if a.client.Do(ctx, client.Request{Path: "/auth/me"}, &me) != nil || me.Tenant != client.DefaultTenant {
		return false
	}
	tenant, err := a.client.Tenant(ctx, me.Tenant)
	return err == nil && tenant.Cause == client.CauseOtherCell
}

// showCellStatus prints the totals of the active tenants, under the names that the overview has for them.
func (a *app) showCellStatus(ctx context.Context) error {
	var tenants int
	var sum client.Tenant
	for tenant, err := range a.client.Tenants(ctx, client.TenantActive) {
		if err != nil {
			return fmt.Errorf("list the tenants: %w", err)
		}
		tenants++
		sum.Queues += tenant.Queues
		sum.Partitions += tenant.Partitions
		sum.PendingMessages += tenant.PendingMessages
		sum.DeadLetters += tenant.DeadLetters
		sum.PushedPerSecond += tenant.PushedPerSecond
	}
	a.out.Notef("The default tenant lives in another cell, so these are the totals of this cell's active tenants.")
	totals := map[string]any{
		"tenants": tenants, "queues": sum.Queues, "partitions": sum.Partitions,
		"messages":   map[string]any{"pending": sum.PendingMessages, "deadLetter": sum.DeadLetters},
		"throughput": map[string]any{"ingestedPerSecond": sum.PushedPerSecond},
	}
	return a.out.Object(totals,
		output.Column{Header: "Active tenants", Path: "tenants"},
		output.Column{Header: "Queues", Path: "queues"},
		output.Column{Header: "Partitions", Path: "partitions"},
		output.Column{Header: "Pending", Path: "messages.pending"},
		output.Column{Header: "Dead letters", Path: "messages.deadLetter"},
		output.Column{Header: "Pushed per second", Path: "throughput.ingestedPerSecond", Format: perSecond},
	)
}
