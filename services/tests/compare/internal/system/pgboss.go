package system

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/queenmq/queen/services/tests/compare/internal/workload"
)

// nodePackage is the Node.js that is installed if the one on the PATH is too old for pg-boss.
const nodePackage = "nodejs=24"

// runsPGBoss reports whether a program is Node.js 22.12 or newer.
func runsPGBoss(ctx context.Context, node string) bool {
	var major, minor int
	out, _ := exec.CommandContext(ctx, node, "--version").Output()
	_, err := fmt.Sscanf(string(out), "v%d.%d", &major, &minor)
	return err == nil && (major > 22 || major == 22 && minor >= 12)
}

// node returns the Node.js of both pg-boss and Queen's worker. If it cannot provide one for pg-boss, it
// returns that on the PATH, which still runs Queen's worker.
func (i Installer) node(ctx context.Context) string {
	prefix := filepath.Join(i.Dir, "nodejs")
	installed := filepath.Join(prefix, "bin", "node")
	for _, node := range []string{"node", installed} {
		if runsPGBoss(ctx, node) {
			return node
		}
	}
	if err := i.install(ctx, "Node.js 22.12 or newer", nodePackage, prefix); err != nil {
		i.Logf("for pg-boss, %v", err)
		return "node"
	}
	return installed
}

// PGBoss returns pg-boss with the policy key_strict_fifo, whose keys are the partitions, or with the standard one for an unordered load.
func (w Workers) PGBoss(ctx context.Context) (System, error) {
	node, err := w.node()
	if err != nil {
		return System{}, err
	}
	if !runsPGBoss(ctx, node) {
		return System{}, errors.New("put Node.js 22.12 or newer on the PATH, or micromamba to install it")
	}
	return System{Ordered: true, start: func(ctx context.Context, in *Instance) (workload.Queue, error) {
		pg, err := in.startPostgres(ctx)
		if err != nil {
			return nil, err
		}
		consumer, err := in.startWorker(ctx, []string{node, workersDir + "/pgboss.js"}, pg.URL(database))
		if err != nil {
			return nil, err
		}
		in.Version = consumer.greeting.Version + " " + in.Version
		q := &pgBossQueue{db: in.Servers.Database, worker: consumer, load: in.load}
		if err := q.prepare(ctx); err != nil {
			return nil, fmt.Errorf("prepare pg-boss's table: %w", err)
		}
		return q, nil
	}}, nil
}

// pgBossQueue runs loads that spread each push, because pg-boss gives the jobs of one insert no order.
type pgBossQueue struct {
	db     *pgxpool.Pool
	worker *worker
	load   workload.Load
}

func (q *pgBossQueue) Producer(context.Context, int) (workload.Producer, error) { return q, nil }
func (q *pgBossQueue) Consumer(context.Context, int) (workload.Consumer, error) { return q.worker, nil }

// Push runs the statement of pg-boss's insert().
func (q *pgBossQueue) Push(ctx context.Context, first int, payloads [][]byte) error {
	_, err := q.db.Exec(ctx, q.worker.greeting.Insert, q.jobs(first, payloads))
	return err
}

// jobs returns the parameter of an insert into the partitions from first on.
func (q *pgBossQueue) jobs(first int, payloads [][]byte) string {
	return "[" + joined(len(payloads), func(i int) string {
		if q.load.Unordered {
			return `{"data":` + string(payloads[i]) + "}"
		}
		return `{"singletonKey":"` + partitionName((first+i)%q.load.Partitions) + `","data":` + string(payloads[i]) + "}"
	}) + "]"
}

// prepare leaves a completed job for each key, and the statistics of a table that also has the load's backlog.
// A run ends before autovacuum's first visit, and without statistics a fetch can take seconds.
func (q *pgBossQueue) prepare(ctx context.Context) error {
	// The transaction hides these jobs from the worker.
	err := pgx.BeginFunc(ctx, q.db, func(tx pgx.Tx) error {
		var batch pgx.Batch
		batch.Queue(q.worker.greeting.Insert, q.jobs(0, fillers(q.load.Partitions)))
		batch.Queue("UPDATE pgboss.job SET state = 'completed', started_on = now(), completed_on = now()")
		batch.Queue(q.worker.greeting.Insert, q.jobs(0, fillers(q.load.Backlog)))
		batch.Queue("ANALYZE")
		batch.Queue("DELETE FROM pgboss.job WHERE state = 'created'")
		return tx.SendBatch(ctx, &batch).Close()
	})
	for _, statement := range []string{"VACUUM", "CHECKPOINT"} {
		if err == nil {
			_, err = q.db.Exec(ctx, statement)
		}
	}
	return err
}
