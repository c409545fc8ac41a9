package schema

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/queenmq/queen/services/internal/logging"
)

// While a statement waits in the queue of a table lock, all traffic on the table waits behind it. An
// attempt therefore waits only briefly. If it fails, the applier stays out of the queue until the
// locks that were in its way are gone, so a long holder costs the traffic one attempt.

const (
	// The lock timeout doubles with each attempt, until it outlasts the transactions of steady traffic.
	lockTimeoutMin = 100 * time.Millisecond
	lockTimeoutMax = 2 * time.Second

	// longHold is the time after which a holder is not part of the traffic, so that no lock timeout outlasts it.
	longHold = 10 * time.Second

	// restFactor is the least time between two attempts, as a multiple of the time for which the first can have stalled the traffic.
	restFactor = 4

	// blockerPolls is the number of times that the blockers are polled during one lock timeout.
	blockerPolls = 4
	// pollTimeout limits one such poll.
	pollTimeout = 2 * time.Second

	// waitLogInterval is how often a wait is logged again.
	waitLogInterval = 10 * time.Second
)

// blocker is a lock that another transaction holds, or has requested earlier than the applier.
type blocker struct {
	Key      string // as in lockKey
	Vacuumed string // the table, if the lock is that of a vacuum
}

// conflict is a failed attempt.
type conflict struct {
	statement string
	began     time.Time
	timeout   time.Duration
	blockers  []blocker // empty if none was seen
}

// nextTimeout returns the lock timeout for the attempt that begins now.
func (c conflict) nextTimeout() time.Duration {
	if len(c.blockers) > 0 && time.Since(c.began) > longHold {
		return lockTimeoutMin
	}
	return min(2*c.timeout, lockTimeoutMax)
}

// lockKey identifies the row l of pg_locks for as long as it exists.
const lockKey = `concat_ws(' ', l.virtualtransaction, l.mode, l.locktype, l.relation, l.transactionid, l.classid, l.objid)`

const blockersQuery = `
WITH locks AS MATERIALIZED (SELECT * FROM pg_catalog.pg_locks)
SELECT ` + lockKey + `,
	coalesce(CASE WHEN l.mode = 'ShareUpdateExclusiveLock' THEN l.relation::regclass::text END, '')
FROM locks AS w JOIN locks AS l ON l.locktype = w.locktype
	AND (l.database, l.relation, l.transactionid, l.classid, l.objid)
	    IS NOT DISTINCT FROM (w.database, w.relation, w.transactionid, w.classid, w.objid)
WHERE w.pid = $1 AND NOT w.granted AND coalesce(l.pid, 0) = ANY (pg_catalog.pg_blocking_pids($1))`

// watchBlockers polls from another session for the locks that block the applier, because they
// cannot be identified after the lock timeout. The returned function stops polling and returns the
// last ones that were seen. It lets a running poll finish, because a cancelled one costs its connection.
func (a *applier) watchBlockers(ctx context.Context, interval time.Duration) func() []blocker {
	stop, seen := make(chan struct{}), make(chan []blocker, 1)
	go func() {
		var last []blocker
		defer func() { seen <- last }()
		for {
			select {
			case <-stop:
				return
			case <-time.After(interval):
			}
			if found, err := a.blockers(ctx); err == nil && len(found) > 0 {
				last = found
			}
		}
	}()
	return func() []blocker {
		close(stop)
		return <-seen
	}
}

func (a *applier) blockers(ctx context.Context) (found []blocker, err error) {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	err = a.db.Do(ctx, "find blocking sessions", func(ctx context.Context, conn *pgx.Conn) error {
		rows, _ := conn.Query(ctx, blockersQuery, a.pid) // CollectRows returns the error
		found, err = pgx.CollectRows(rows, pgx.RowToStructByPos[blocker])
		return err
	})
	return found, err
}

// outwait returns when the next attempt may begin. It polls throughout, which also keeps the session from being
// ended as idle.
func (a *applier) outwait(ctx context.Context, c conflict) error {
	rest := restFactor * min(max(time.Since(c.began), lockTimeoutMin), c.timeout)
	rested := time.Now().Add(rest + rand.N(rest))
	var logged time.Time
	for first := true; ; first = false {
		pids, err := a.stillBlocking(ctx, c.blockers)
		if err != nil {
			return err
		}
		if len(pids) == 0 && time.Now().After(rested) {
			return nil
		}
		if (len(pids) > 0 || c.timeout == lockTimeoutMax) && time.Since(logged) >= waitLogInterval {
			logged = time.Now()
			a.logWait(ctx, c.statement, c.began, pids)
		}
		if first {
			a.endAutovacuum(ctx, c.blockers)
		}
		if err := pause(ctx); err != nil {
			return err
		}
	}
}

func (a *applier) logWait(ctx context.Context, statement string, since time.Time, pids []int32) {
	a.opts.Logger.WarnContext(ctx, "schema statement waits for a lock", slog.String(logging.KeyStatement, statement),
		slog.Duration(logging.KeyElapsed, time.Since(since)), slog.Any(logging.KeySessions, a.describe(ctx, pids)))
}

// stillBlocking returns the processes that still have one of the locks. That of a prepared transaction is 0.
// It asks even if there are no blockers, because outwait must not leave the session idle.
func (a *applier) stillBlocking(ctx context.Context, blockers []blocker) ([]int32, error) {
	keys := make([]string, len(blockers))
	for i, b := range blockers {
		keys[i] = b.Key
	}
	return lockers(ctx, a.conn, lockKey+` = ANY ($1)`, keys)
}

// lockers returns the processes of the rows l of pg_locks that meet a condition.
func lockers(ctx context.Context, conn *pgx.Conn, condition string, arg any) (pids []int32, err error) {
	err = conn.QueryRow(ctx, `SELECT ARRAY(SELECT DISTINCT coalesce(l.pid, 0) FROM pg_catalog.pg_locks AS l WHERE `+condition+`)`, arg).Scan(&pids)
	if err != nil {
		return nil, fmt.Errorf("read the locks of other sessions: %w", err)
	}
	return pids, nil
}

// endAutovacuum waits for a vacuum in a mode that blocks no reader or writer. PostgreSQL cancels an
// autovacuum only for a session that has waited for deadlock_timeout, and never one that prevents a
// wraparound. A failure means that the applier waits for the vacuum as for any other holder.
func (a *applier) endAutovacuum(ctx context.Context, blockers []blocker) {
	const wait = `SELECT set_config('lock_timeout', (setting::int + 1000)::text, TRUE) FROM pg_catalog.pg_settings WHERE name = 'deadlock_timeout';
		LOCK TABLE %s IN SHARE UPDATE EXCLUSIVE MODE`
	if i := slices.IndexFunc(blockers, func(b blocker) bool { return b.Vacuumed != "" }); i >= 0 {
		_, _ = a.conn.Exec(ctx, fmt.Sprintf(wait, blockers[i].Vacuumed))
	}
}

// describeQuery formats each session as one line. Its row of pg_stat_activity is missing for a prepared
// transaction, and partly NULL for another role's session.
const describeQuery = `SELECT ARRAY(SELECT CASE WHEN b.pid = 0 THEN 'a prepared transaction (see pg_prepared_xacts)' ELSE
	format('pid %s, user %s, application %s, %s since %s: %s', b.pid, coalesce(a.usename, '?'),
		coalesce(nullif(a.application_name, ''), '-'), coalesce(a.state, 'state unknown'),
		coalesce(to_char(coalesce(a.xact_start, a.query_start, a.backend_start), 'YYYY-MM-DD"T"HH24:MI:SS"Z"'), '?'),
		left(regexp_replace(coalesce(a.query, '?'), '\s+', ' ', 'g'), 80)) END
FROM unnest($1::int[]) AS b (pid) LEFT JOIN pg_catalog.pg_stat_activity AS a ON a.pid = b.pid)`

// describe returns one line for each process, with only its id if the server withholds pg_stat_activity.
func (a *applier) describe(ctx context.Context, pids []int32) (sessions []string) {
	if a.conn.QueryRow(ctx, describeQuery, pids).Scan(&sessions) != nil {
		for _, pid := range pids {
			sessions = append(sessions, fmt.Sprintf("pid %d", pid))
		}
	}
	return sessions
}
