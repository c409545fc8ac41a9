package dashboards_test

import (
	"testing"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// Brokers report the work that waits while no sweeper runs.
func TestAStoppedSweeperAndItsWaitingWorkRaiseAlerts(t *testing.T) {
	t.Parallel()
	i := install(t)
	i.awaitCalm(t)
	i.sweeper.Kill()
	i.awaitAlert(t, "QueenSweeperDown", "QueenMeshSplit")

	i.DB.Exec(t, `INSERT INTO queen.log_staged (created_at, shard, tenant_id, message_id, queue, "partition", payload)
		VALUES (now() - INTERVAL '1 minute', queen.log_staged_shard_v1('orders', 'p'), $1, gen_random_uuid(), 'orders', 'p', '1')`, harness.Tenant())
	i.awaitAlert(t, "QueenStagingBacklog", "QueenSweeperDown", "QueenMeshSplit")

	i.DB.Exec(t, `INSERT INTO queen.log_schedules (tenant_id, queue, schedule_key, every_ms, payload, next_at)
		VALUES ($1, 'reports', 'daily', 86400000, '1', now() - INTERVAL '1 minute')`, harness.Tenant())
	i.awaitAlert(t, "QueenSchedulesLate", "QueenStagingBacklog", "QueenSweeperDown", "QueenMeshSplit")
}

func TestFailingMovesRaiseAnAlert(t *testing.T) {
	t.Parallel()
	i := install(t)
	i.awaitCalm(t)

	i.DB.Exec(t, `CREATE FUNCTION public.full_disk() RETURNS TRIGGER LANGUAGE plpgsql AS $$ BEGIN RAISE disk_full; END $$`)
	i.DB.Exec(t, `CREATE TRIGGER full_disk BEFORE INSERT ON queen.log_segments FOR EACH ROW EXECUTE FUNCTION public.full_disk()`)
	i.DB.Exec(t, `INSERT INTO queen.log_staged (shard, tenant_id, message_id, queue, "partition", payload)
		VALUES (queen.log_staged_shard_v1('orders', 'p'), $1, gen_random_uuid(), 'orders', 'p', '1')`, harness.Tenant())
	i.awaitAlert(t, "QueenStagingFails", "QueenStagingBacklog")
}
