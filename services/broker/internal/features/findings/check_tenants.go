package findings

import (
	"context"
	"fmt"
	"time"
)

type suspensionSummary struct {
	Cause             string // of the caller's tenant; empty if that is active
	Split, Suspending unfinishedSuspensions
}

type unfinishedSuspensions struct{ Tenants, AgeMs int64 }

func (u unfinishedSuspensions) age() time.Duration { return time.Duration(u.AgeMs) * time.Millisecond }

// tenants does not report other tenants that are simply suspended, which is normal after a split.
func (c *checker) tenants(ctx context.Context) error {
	s, err := read(ctx, c, "suspensions", func(ctx context.Context) (suspensionSummary, error) {
		return decode[suspensionSummary](c.Store.SuspensionSummary(ctx, c.tenant))
	})
	switch s.Cause {
	case "":
	case "otherCell":
		c.note("The default tenant lives in another cell.")
	default:
		c.add(Finding{
			Kind: "suspended", Severity: Error,
			Problem: "The default tenant is suspended, so its requests are rejected.",
			Advice:  fmt.Sprintf("Unless a split is moving it, `queenctl tenant resume %s` ends that.", c.tenant),
		})
	}
	if s.Split.age() > c.MaxOverdue {
		c.add(Finding{
			Kind: "unfinished-split", Severity: Error,
			Problem: fmt.Sprintf("An unfinished split has kept %s suspended for %s.", counted(s.Split.Tenants, "tenant"), duration(s.Split.age())),
			Advice:  "If `queen-broker split` has stopped, run it again with the same arguments, or add --abandon.",
		})
	}
	if s.Suspending.age() > c.MaxOverdue {
		c.add(Finding{
			Kind: "suspending", Severity: Warning,
			Problem: fmt.Sprintf("The suspension of %s has been incomplete for up to %s.", counted(s.Suspending.Tenants, "tenant"), duration(s.Suspending.age())),
			Detail:  "New requests are rejected, but an earlier transaction may still commit.",
			Advice:  "Run `queenctl tenant list --state suspending`, and suspend each tenant again or resume it.",
		})
	}
	return err
}
