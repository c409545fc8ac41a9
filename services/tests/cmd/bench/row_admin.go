package main

import (
	"context"
	"fmt"
	"strings"
	"time"
)

const (
	adminQueue    = "queue" // prefix of the queue names
	adminSegments = 5       // per partition
	adminMessages = 10      // per segment
	adminBytes    = 128     // per message
	adminGroups   = 3
	adminUnread   = 0.1 // fraction of each partition that the slowest group has not read
	// The message list covers the last hour by default, so all messages are younger than that. The
	// oldest has the age adminAge + adminSpread.
	adminAge    = 25 * time.Minute
	adminUntil  = 10 * time.Second
	adminSpread = 25 * time.Minute
	// There is one dead letter per adminPartitionsPerDeadLetter partitions.
	adminPartitionsPerDeadLetter = 10
	// Every queue has adminMinutes minutes of statistics.
	adminMinutes = 60

	// seriesGroupLag has one series for each group of each queue.
	seriesGroupLag = "queen_consumer_group_lag_messages{"

	listTime    = 300 // milliseconds
	pageTime    = 150
	scrapeBytes = 2 // MB
)

// adminBulk describes the data of the admin table.
func adminBulk(sc scale) bulk {
	return bulk{
		queue: adminQueue, queues: sc.Queues, partitions: sc.AdminPartitions / sc.Queues, segments: adminSegments, messages: adminMessages,
		age: adminAge, until: adminUntil, spread: adminSpread, groups: adminGroups, unread: adminUnread,
	}
}

// adminShare returns a note for the output if the data is smaller than the targets assume.
func adminShare(sc scale) string {
	if sc.AdminPartitions == fullScale.AdminPartitions {
		return ""
	}
	return fmt.Sprintf(", 1/%d of the size that the targets assume", fullScale.AdminPartitions/sc.AdminPartitions)
}

// runAdmin times the management routes on a large database, one request at a time, while a
// maintainer runs with its default settings. The broker caches the data of a scrape for a few
// seconds, so the rounds are further apart than that.
func runAdmin(ctx context.Context, b *bench, out *outcome) error {
	return b.single(ctx, func(s *stack) error {
		k := adminBulk(b.scale)
		out.addInfo("messages"+adminShare(b.scale), "", []float64{float64(k.total() * k.messages)})
		out.addInfo("partitions", "", []float64{float64(k.queues * k.partitions)})
		if err := s.makeAdminData(ctx, k); err != nil {
			return err
		}
		return b.withMaintainer(ctx, s, nil, func() error {
			if err := s.awaitAdminStats(ctx, k); err != nil {
				return err
			}
			probes := adminProbes(s, k)
			if err := b.probeRoutes(ctx, probes); err != nil {
				return err
			}
			for _, a := range probes {
				a.report(out)
			}
			return nil
		})
	})
}

// adminProbes returns the measured routes.
func adminProbes(s *stack, k bulk) []*routeProbe {
	queues := k.names()
	broker, maintainer := s.brokers[0].addr, s.maintainer.addr
	always := func(path string) func(int) string { return func(int) string { return path } }
	messages := min(200, k.total()*k.messages)
	deadLetters := min(100, k.queues*k.partitions/adminPartitionsPerDeadLetter)
	return []*routeProbe{
		{name: "queue list", addr: broker, path: always("/api/v1/resources/queues"), under: listTime, mark: `"retainedBytes"`, marks: k.queues},
		{
			name: "queue detail", addr: broker, under: pageTime, mark: `"oldestMessage"`, marks: k.partitions,
			path: func(i int) string { return "/api/v1/resources/queues/" + queues[i*len(queues)/7%len(queues)] },
		},
		{name: "overview", addr: broker, path: always("/api/v1/resources/overview"), under: pageTime, mark: `"statsAge"`, marks: 1},
		{name: "message page", addr: broker, path: always("/api/v1/messages"), under: pageTime, mark: `"payloadAvailable":true`, marks: messages},
		{
			name: "scrape of the broker", addr: broker, path: always("/metrics/prometheus"), under: pageTime, size: scrapeBytes,
			mark: "\nqueen_queue_push_messages_per_minute{", marks: k.queues,
		},
		{
			name: "scrape of the maintainer", addr: maintainer, path: always("/metrics"), under: pageTime, size: scrapeBytes,
			mark: "\n" + seriesGroupLag, marks: k.groups * k.queues,
		},
		{name: "page of dead letters", addr: broker, path: always("/api/v1/dlq"), mark: `"failedAt"`, marks: deadLetters},
		{name: "consumer groups", addr: broker, path: always("/api/v1/consumer-groups"), mark: `"partitionCursors"`, marks: k.queues * k.groups},
		{name: "status", addr: broker, path: always("/api/v1/status"), mark: `"deadLetterQueue"`, marks: 1},
		{name: "postgres-stats", addr: broker, path: always("/api/v1/analytics/postgres-stats"), mark: `"databaseCache"`, marks: 1},
	}
}

// Each dead letter refers to the first message of its partition, which every group has read.
const (
	adminGroupsSQL = `INSERT INTO queen.consumer_groups_metadata (consumer_group, queue_id, subscription_mode, subscription_timestamp)
		SELECT $2 || g, q.id, 'all', now() FROM queen.queues AS q, generate_series(0, $3::int - 1) AS g WHERE q.name = ANY ($1)`
	adminDeadLettersSQL = `INSERT INTO queen.log_dlq (partition_id, consumer_group, "offset", transaction_id, payload, error, failed_at)
		SELECT l.id, $2, 0, 'dead-letter-' || l.n, jsonb_build_object('order', l.n, 'note', repeat('x', $4)),
			'handler gave up: order ' || l.n, l.last_write_at
		FROM (
			SELECT p.id, p.last_write_at, row_number() OVER (ORDER BY p.id) AS n
			FROM queen.queues AS q JOIN queen.log_partitions AS p ON p.queue_id = q.id WHERE q.name = ANY ($1)
		) AS l
		WHERE l.n % $3 = 0`
	adminMinutesSQL = `INSERT INTO queen.queue_lag_metrics (bucket_time, queue_id, push_requests, push_messages, pop_requests, pop_messages,
			pop_empty, ack_requests, ack_success, avg_lag_ms, max_lag_ms)
		SELECT date_trunc('minute', now()) - make_interval(mins => m), q.id, 42, 420, 60, 1260, 18, 42, 1260, 12.5, 80
		FROM queen.queues AS q, generate_series(0, $2::int - 1) AS m WHERE q.name = ANY ($1)
		ON CONFLICT DO NOTHING`
)

// makeAdminData writes the partitions, the dead letters and the per-minute queue statistics.
func (s *stack) makeAdminData(ctx context.Context, k bulk) error {
	progress("  creating %d messages in %d partitions of %d queues", k.total()*k.messages, k.queues*k.partitions, k.queues)
	began := time.Now()
	if err := k.write(ctx, s.db, func() ([]byte, error) { return newPayload(adminBytes) }); err != nil {
		return err
	}
	for _, step := range []struct {
		sql  string
		args []any
	}{
		{adminGroupsSQL, []any{k.names(), groupPrefix, k.groups}},
		{adminDeadLettersSQL, []any{k.names(), groupName(0), adminPartitionsPerDeadLetter, adminBytes}},
		{adminMinutesSQL, []any{k.names(), adminMinutes}},
	} {
		if _, err := s.db.Exec(ctx, step.sql, step.args...); err != nil {
			return fmt.Errorf("write the admin data: %w", err)
		}
	}
	if err := s.vacuum(ctx); err != nil {
		return err
	}
	if err := s.checkpoint(ctx); err != nil {
		return err
	}
	progress("  created in %s", time.Since(began).Round(time.Second/10))
	return nil
}

// awaitAdminStats waits until the maintainer has computed the statistics, the retained bytes and
// the group lag of every queue. It then checks the statistics against the data that was written.
func (s *stack) awaitAdminStats(ctx context.Context, k bulk) error {
	const q = `SELECT count(*) FILTER (WHERE t.retained_bytes > 0 AND t.segment_count > 0), COALESCE(sum(t.total_messages), 0),
			COALESCE(sum(t.pending_messages), 0), COALESCE(sum(t.dead_letter_messages), 0)
		FROM queen.stats AS t WHERE t.stat_type = 'queue'`
	var measured, total, pending, deadLetters int
	err := s.await(ctx, "the statistics", func() (bool, error) {
		err := s.db.QueryRow(ctx, q).Scan(&measured, &total, &pending, &deadLetters)
		return measured == k.queues, err
	})
	if err != nil {
		return err
	}
	err = s.await(ctx, "the lag of the groups", func() (bool, error) {
		now, err := s.maintainer.metrics(ctx)
		groups := 0
		for name := range now {
			if strings.HasPrefix(name, seriesGroupLag) {
				groups++
			}
		}
		return groups == k.queues*k.groups, err
	})
	if err != nil {
		return err
	}
	partitions := k.queues * k.partitions
	all := k.total() * k.messages
	unread := partitions * int(k.unread*float64(k.segments*k.messages))
	if dead := partitions / adminPartitionsPerDeadLetter; total != all || pending != unread || deadLetters != dead {
		return fmt.Errorf("the statistics report %d messages, %d pending, %d dead letters, not %d, %d and %d", total, pending, deadLetters, all, unread, dead)
	}
	return nil
}
