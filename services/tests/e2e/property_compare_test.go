package e2e_test

import (
	"cmp"
	"encoding/json"
	"net/http"
	"net/url"
	"regexp"
	"strings"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// cursorRows reads the cursors of the queue.
func (s *machine) cursorRows() map[reader]cursorRow {
	rows, err := s.b.DB.Pool.Query(s.ctx, `
		SELECT p.name, c.consumer_group, c.committed, coalesce(c.batch_end, -1), coalesce(c.worker_id, ''),
		       coalesce(c.lease_expires_at > now(), false), c.batch_retry_count, coalesce(c.attempt_offset, -1), c.attempt_count, c.total_consumed,
		       coalesce(c.halted_offset, -1), coalesce(c.retry_at > now(), false)
		FROM queen.log_consumers c JOIN queen.log_partitions p ON p.id = c.partition_id JOIN queen.queues q ON q.id = p.queue_id
		WHERE q.name = $1`, s.queue)
	require.NoError(s.rt, err)
	defer rows.Close()
	got := map[reader]cursorRow{}
	for rows.Next() {
		var r reader
		var c cursorRow
		require.NoError(s.rt, rows.Scan(&r.partition, &r.group, &c.committed, &c.batchEnd, &c.worker, &c.live,
			&c.retries, &c.attemptOffset, &c.attempts, &c.consumed, &c.halted, &c.waiting))
		got[r] = c
	}
	require.NoError(s.rt, rows.Err())
	return got
}

// adoptNewCursors takes note of the rows that are new in the database. A scan may create one at any
// time. One that starts at the oldest message may lie anywhere below it, among the purged offsets.
func (s *machine) adoptNewCursors() map[reader]cursorRow {
	rows := s.cursorRows()
	for r, row := range rows {
		c := s.m.seed(r, false)
		if !c.stored && c.committed == s.m.start[r.partition]-1 && row.committed < c.committed {
			c.committed, c.beganBelow = row.committed, true
		}
		c.stored = true
	}
	return rows
}

// compare requires that every cursor and every dead letter in the database matches the model.
func (s *machine) compare() {
	rows := s.adoptNewCursors()
	for r, c := range s.m.cursors {
		row, exists := rows[r]
		if !exists {
			require.True(s.rt, !c.stored && c.committed == s.m.start[r.partition]-1, "cursor of %s on %s is missing: %s", r.group, r.partition, c)
			continue
		}
		if row.worker == "" { // a pop of the whole queue may have examined it without delivering
			s.m.countExpiry(r)
		}
		if row.committed > c.committed { // likewise
			s.m.stepOver(r)
		}
		if c.mayForget && row.retries == 0 {
			c.retries = 0
		}
		c.mayForget = false
		if c.beganBelow {
			c.consumed = row.consumed
		}
		require.Equal(s.rt, c.String(), row.String(), "cursor of %s on %s", r.group, r.partition)
		require.Empty(s.rt, s.m.lost(r), "failed messages that %s has lost on %s", r.group, r.partition)
	}
	s.compareDead()
	s.compareWaits()
}

// deadLetters returns the dead letters as the model describes them, and their ids. It asks a broker, because their
// errors may be encrypted.
func (s *machine) deadLetters() (described, ids []string) {
	response, err := s.b.Call(s.ctx, http.MethodGet, "/api/v1/dlq?limit=1000&queue="+url.QueryEscape(s.queue), nil)
	require.NoError(s.rt, err)
	require.Equal(s.rt, http.StatusOK, response.Status, response)
	var page struct{ Messages []harness.DeadLetter }
	require.NoError(s.rt, json.Unmarshal(response.Body, &page))
	causes := regexp.MustCompile(causePattern)
	for _, d := range page.Messages {
		ids = append(ids, d.ID)
		described = append(described, strings.Join([]string{d.ConsumerGroup, d.Partition, d.TransactionID, cmp.Or(causes.FindString(d.ErrorMessage), causeAck)}, " "))
	}
	return described, ids
}

func (s *machine) compareDead() {
	got, _ := s.deadLetters()
	require.ElementsMatch(s.rt, s.m.dead, got, "dead letters")
}
