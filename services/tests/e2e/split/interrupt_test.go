package split_test

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

const inactiveCopy = "the copy of a split that has not finished"

// untilPromotion starts a split that waits for someone else to promote the standby.
func (p pair) untilPromotion(t *testing.T, tenants string) *harness.Split {
	t.Helper()
	split := p.split(t, tenants, "--wait-for-promotion")
	split.AwaitOutput(t, "promote the standby now")
	return split
}

func TestPromotionBySomeoneElse(t *testing.T) {
	t.Parallel()
	p := startPair(t)
	p.split(t, alpha, "--wait-for-promotion", "--promotion-timeout=100ms").RequireExit(t, unfinished, "has not been promoted")
	p.changesNothing(t, unfinished, "another list of tenants", alpha+","+beta)
	p.changesNothing(t, done, `phase "promoting"`, alpha, "--dry-run")
	second := pair{p.from, p.from.AddStandby(t)}
	second.to.Promote(t)
	second.changesNothing(t, unfinished, "is not the standby with which", alpha)

	// Both commands outlast a restart, with which an operator may promote.
	one, two := p.untilPromotion(t, alpha), p.untilPromotion(t, alpha)
	p.to.Stop(t)
	p.to.Start(t)
	p.to.Promote(t)
	one.RequireExit(t, done)
	two.RequireExit(t, done)
	requireStates(t, p.from, elsewhere, active, active)
	requireStates(t, p.to, active, elsewhere, elsewhere)
	p.changesNothing(t, failed, "cannot be abandoned", alpha, "--abandon", "--force")
}

func TestStandbyThatMissesTheSuspension(t *testing.T) {
	t.Parallel()
	p := startPair(t)
	split, release := p.holdAfter(t, "split_begin_v1", alpha)
	pauseReplay(t, p.to)
	release()
	split.AwaitOutput(t, "has not replayed the suspension")
	split.Signal(t, os.Interrupt)
	split.RequireExit(t, failed, "The split is abandoned")
	requireStates(t, p.from, active, active, active)
	p.to.DB.Exec(t, `SELECT pg_wal_replay_resume()`)

	p.killAfter(t, "split_begin_v1", alpha)
	p.to.CatchUp(t)
	p.to.Promote(t)
	p.split(t, alpha).RequireExit(t, failed, "promoted before it had replayed the suspension", "The split is abandoned")
	requireStates(t, p.from, active, active, active)
	awaitLog(t, harness.LaunchSweeper(t, p.to.DB), inactiveCopy)
}

func TestAbandon(t *testing.T) {
	t.Parallel()
	const moving = alpha + "," + beta
	p := startPair(t)
	p.changesNothing(t, done, "no unfinished split", moving, "--abandon")
	p.from.DB.Exec(t, `SELECT queen.tenants_suspend_v1(ARRAY[$1::uuid], 'operator')`, beta)
	waiting := p.untilPromotion(t, moving)
	requireStates(t, p.from, splitting, splitting, active)
	p.changesNothing(t, done, "can be abandoned", moving, "--abandon", "--dry-run")
	p.to.Stop(t)
	p.split(t, moving, "--abandon").RequireExit(t, done)
	waiting.RequireExit(t, failed, "another command has abandoned")
	requireStates(t, p.from, active, "suspended operator", active)

	// A promotion that comes too late makes no second cell.
	p.to.Start(t)
	p.to.CatchUp(t)
	p.to.Promote(t)
	awaitLog(t, harness.LaunchSweeper(t, p.to.DB), inactiveCopy)
	p.changesNothing(t, failed, "is not a standby", moving)
}

func TestAbandonWinsUntilTheOldCellHasCommitted(t *testing.T) {
	t.Parallel()
	p := startPair(t)
	split, release := p.holdAfter(t, "split_promoted_v1", alpha)
	swapped := pair{p.to, p.from}
	swapped.changesNothing(t, failed, "swapped", alpha, "--abandon")
	swapped.changesNothing(t, unfinished, "runs as a primary", alpha, "--abandon", "--force")
	harness.StartSplit(t, "--abandon", "--from", p.from.DB.OwnerURL()).RequireExit(t, done)
	release()
	split.RequireExit(t, failed, "another command has abandoned")
	require.Equal(t, []string{active, splitting}, []string{state(t, p.from, alpha), state(t, p.to, alpha)})

	p.to.Rebuild(t)
	p.killAfter(t, "split_activate_v1", alpha)
	p.changesNothing(t, unfinished, "is active", alpha, "--abandon", "--force")
	p.to.Kill(t)
	p.split(t, alpha, "--abandon").RequireExit(t, unfinished, "may be active")
	p.split(t, alpha, "--abandon", "--force").RequireExit(t, done)
	requireStates(t, p.from, active, active, active)
}

func TestTwoSplitsPassTheirChecksAtOnce(t *testing.T) {
	t.Parallel()
	p := startPair(t)
	other := pair{p.from, p.from.AddStandby(t)}
	const lastCheck = "spools_holding_v1"
	during, releaseDuring := other.holdAfter(t, lastCheck, alpha)
	after, releaseAfter := other.holdAfter(t, lastCheck, alpha)
	first := p.untilPromotion(t, alpha)
	releaseDuring()
	during.RequireExit(t, unfinished, "is not the standby with which")
	p.to.Promote(t)
	first.RequireExit(t, done)
	releaseAfter()
	after.RequireExit(t, failed, "lives in another cell")
	require.True(t, isStandby(t, other.to))
}
