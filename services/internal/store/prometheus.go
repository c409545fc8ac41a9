package store

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/queenmq/queen/services/internal/sqlcall"
)

// groupLagPage is the number of partitions per statement. It keeps each statement short.
const groupLagPage = 50_000

// PrometheusMetrics holds the database values that a broker scrape reports.
type PrometheusMetrics struct {
	// Cluster holds the lifetime totals of the installation. Its process gauges are not set.
	Cluster     WorkerMetrics
	Rates       []QueueRate
	DeadLetters []QueueDeadLetters
	Staging     StagingMetrics
	// Suspended counts the suspended tenants by state and then by cause.
	Suspended map[string]map[string]int64
}

// QueueRate is a queue's activity in its most recent recorded minute. The lag is the age of
// messages at delivery.
type QueueRate struct {
	Queue        string
	AgeSeconds   float64 // since that minute began
	PushRequests int64
	PushMessages int64
	PopMessages  int64
	PopEmpty     int64
	AckSuccess   int64
	AckFailed    int64
	Transactions int64
	Conflated    int64
	Parked       float64
	AvgLagMillis float64
	MaxLagMillis float64
}

// QueueDeadLetters is the number of dead letters in a queue.
type QueueDeadLetters struct {
	Queue string
	Count int64
}

// metricsColumns holds the aligned arrays that the procedure returns.
type metricsColumns struct {
	cluster                                                                             []byte
	queues, dlqQueues                                                                   []string
	pushRequests, pushMessages, popMessages, popEmpty, ackSuccess, ackFailed, txns, dlq []int64
	conflated                                                                           []int64
	ages, parked, avgLags, maxLags                                                      []float64
	staging                                                                             StagingMetrics
	suspended                                                                           map[string]map[string]int64
}

// PrometheusMetrics reads the installation totals and the rates and dead letter counts of queues
// (get_prometheus_metrics_v2), and the staging backlog (staging_metrics_v1). The maxQueues oldest
// queues are reported by name, and the rest are summed as the queue "other".
func (s *Store) PrometheusMetrics(ctx context.Context, maxQueues int) (PrometheusMetrics, error) {
	var c metricsColumns
	err := sqlcall.ForAll(s.db).Row(ctx, "read metrics", `SELECT r_cluster, r_queue, r_age_seconds, r_push_requests, r_push_messages, r_pop_messages,
			r_pop_empty, r_ack_success, r_ack_failed, r_transactions, r_parked, r_avg_lag_ms, r_max_lag_ms, r_dlq_queue, r_dead_letters,
			r_conflated, r_staged, r_staged_seconds, r_schedule_seconds, queen.suspended_counts_v1()
		FROM queen.get_prometheus_metrics_v2($1), queen.staging_metrics_v1($2)`, []any{maxQueues, StagingRowsCounted},
		&c.cluster, &c.queues, &c.ages, &c.pushRequests, &c.pushMessages, &c.popMessages,
		&c.popEmpty, &c.ackSuccess, &c.ackFailed, &c.txns, &c.parked, &c.avgLags, &c.maxLags, &c.dlqQueues, &c.dlq, &c.conflated,
		&c.staging.Messages, &c.staging.OldestSeconds, &c.staging.ScheduleLateSeconds, &c.suspended)
	if err != nil {
		return PrometheusMetrics{}, err
	}
	return c.metrics()
}

func (c *metricsColumns) metrics() (PrometheusMetrics, error) {
	m := PrometheusMetrics{Rates: make([]QueueRate, len(c.queues)), DeadLetters: make([]QueueDeadLetters, len(c.dlqQueues)), Staging: c.staging}
	m.Suspended = c.suspended
	if c.cluster != nil {
		if err := json.Unmarshal(c.cluster, &m.Cluster); err != nil {
			return m, fmt.Errorf("read metrics: %w: %w", sqlcall.ErrUnreadable, err)
		}
	}
	for i := range c.queues {
		m.Rates[i] = QueueRate{
			Queue: c.queues[i], AgeSeconds: c.ages[i], PushRequests: c.pushRequests[i], PushMessages: c.pushMessages[i],
			PopMessages: c.popMessages[i], PopEmpty: c.popEmpty[i], AckSuccess: c.ackSuccess[i], AckFailed: c.ackFailed[i],
			Transactions: c.txns[i], Conflated: c.conflated[i], Parked: c.parked[i], AvgLagMillis: c.avgLags[i], MaxLagMillis: c.maxLags[i],
		}
	}
	for i := range c.dlqQueues {
		m.DeadLetters[i] = QueueDeadLetters{Queue: c.dlqQueues[i], Count: c.dlq[i]}
	}
	return m, nil
}

// QueueBacklog holds a queue's statistics from the last refresh.
type QueueBacklog struct {
	Queue                string
	Partitions           int64
	Pending, Processing  int64 // messages
	RetainedBytes        int64
	OldestPendingSeconds float64
}

// QueueBacklogs returns the refreshed statistics of the queues (queue_backlogs_v1). maxQueues works
// as in PrometheusMetrics.
func (s *Store) QueueBacklogs(ctx context.Context, maxQueues int) (all []QueueBacklog, err error) {
	err = sqlcall.ForAll(s.db).Do(ctx, "read backlogs", func(ctx context.Context, conn *pgx.Conn) error {
		rows, err := conn.Query(ctx, `SELECT r_queue, r_partitions, r_pending, r_processing, r_retained_bytes, r_oldest_pending_sec
			FROM queen.queue_backlogs_v1($1)`, maxQueues)
		if err != nil {
			return err
		}
		all, err = pgx.CollectRows(rows, pgx.RowToStructByPos[QueueBacklog])
		return err
	})
	return all, err
}

// GroupLag is what a consumer group has yet to consume in a queue.
type GroupLag struct {
	Queue, Group string
	Messages     int64
	Partitions   int64 // that have messages for the group and are not held
	Halted       int64 // partitions
}

// Plus returns the sum of two lags, under the queue and group of g.
func (g GroupLag) Plus(other GroupLag) GroupLag {
	g.Messages += other.Messages
	g.Partitions += other.Partitions
	g.Halted += other.Halted
	return g
}

// GroupLags sums the lag of every consumer group in every queue (group_lag_page_v2). maxQueues
// works as in PrometheusMetrics. It reads the partitions in several statements, so the result is
// not one snapshot.
func (s *Store) GroupLags(ctx context.Context, maxQueues int) ([]GroupLag, error) {
	return s.groupLags(ctx, maxQueues, groupLagPage)
}

func (s *Store) groupLags(ctx context.Context, maxQueues, partitions int) ([]GroupLag, error) {
	type key struct{ queue, group string }
	sums := map[key]GroupLag{}
	for next := new(uuid.UUID); next != nil; {
		page, after, err := s.groupLagPage(ctx, *next, partitions, maxQueues)
		if err != nil {
			return nil, err
		}
		for _, g := range page {
			k := key{g.Queue, g.Group}
			sums[k] = g.Plus(sums[k])
		}
		next = after
	}
	all := make([]GroupLag, 0, len(sums))
	for _, g := range sums {
		all = append(all, g)
	}
	return all, nil
}

// groupLagPage reads one page of partitions. next is where the following page starts, or nil after
// the last.
func (s *Store) groupLagPage(ctx context.Context, first uuid.UUID, partitions, maxQueues int) (page []GroupLag, next *uuid.UUID, err error) {
	err = sqlcall.ForAll(s.db).Do(ctx, "read the lag of groups", func(ctx context.Context, conn *pgx.Conn) error {
		page, next = nil, nil
		rows, err := conn.Query(ctx, `SELECT r_queue, r_group, r_lag, r_partitions, r_halted, r_next FROM queen.group_lag_page_v2($1, $2, $3)`,
			first, partitions, maxQueues)
		if err != nil {
			return err
		}
		var queue, group *string
		var g GroupLag
		_, err = pgx.ForEachRow(rows, []any{&queue, &group, &g.Messages, &g.Partitions, &g.Halted, &next}, func() error {
			if queue != nil && group != nil { // both are NULL for a page without groups
				g.Queue, g.Group = *queue, *group
				page = append(page, g)
			}
			return nil
		})
		return err
	})
	return page, next, err
}

// DatabaseHealth holds the aspects of PostgreSQL's state that affect Queen. Times are in seconds.
// A number that the server withholds is -1, and such a horizon or table is left out.
type DatabaseHealth struct {
	OldestSnapshot      float64 `json:"oldestSnapshot"` // of a session or a prepared transaction
	LongestTransaction  float64 `json:"longestTransaction"`
	LongTransactions    int64   `json:"longTransactions"` // open for more than a minute
	LongestIdle         float64 `json:"longestIdle"`      // idle in a transaction
	IdleInTransaction   int64   `json:"idleInTransaction"`
	WaitingForLocks     int64   `json:"waitingForLocks"`
	Connections         int64   `json:"connections"` // across the whole server
	MaxConnections      int64   `json:"maxConnections"`
	ReservedConnections int64   `json:"reservedConnections"` // for superusers
	// Horizons holds the age, in transactions, of the oldest snapshot per kind of holder: session,
	// slot or prepared.
	Horizons        map[string]int64 `json:"horizons"`
	NextTransaction int64            `json:"nextTransaction"` // the id from which those ages count back
	Tables          []TableRows      `json:"tables"`
	DatabaseBytes   int64            `json:"databaseBytes"`
	FreezeAge       int64            `json:"freezeAge"`  // age of the oldest unfrozen transaction
	WALWritten      int64            `json:"walWritten"` // bytes since the cluster was created
	WALBytes        *int64           `json:"walBytes"`   // bytes on disk; nil if the role lacks the privilege
}

// TableRows holds the estimated live and dead rows of a table.
type TableRows struct {
	Table string `json:"table"`
	Live  int64  `json:"live"`
	Dead  int64  `json:"dead"`
}

// DatabaseHealth reads the state of PostgreSQL (database_health_v1).
func (s *Store) DatabaseHealth(ctx context.Context) (h DatabaseHealth, err error) {
	h = DatabaseHealth{ // the document omits what is withheld
		OldestSnapshot: -1, LongestTransaction: -1, LongTransactions: -1, LongestIdle: -1, IdleInTransaction: -1, WaitingForLocks: -1,
		Connections: -1, NextTransaction: -1, DatabaseBytes: -1, FreezeAge: -1, WALWritten: -1,
	}
	err = document(ctx, sqlcall.ForAll(s.db), "read the health of the database", &h, `SELECT queen.database_health_v1()`)
	return h, err
}
