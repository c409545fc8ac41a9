package sqs_test

import (
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

// sendGroups sends a batch whose bodies are the names of their groups.
func (q queue) sendGroups(t *testing.T, groups ...string) error {
	in := &sqs.SendMessageBatchInput{QueueUrl: &q.url}
	for i, group := range groups {
		in.Entries = append(in.Entries, types.SendMessageBatchRequestEntry{Id: new(strconv.Itoa(i)), MessageBody: &group, MessageGroupId: &group})
	}
	out, err := q.api.SendMessageBatch(t.Context(), in)
	if err == nil && len(out.Failed) > 0 {
		return fmt.Errorf("%d messages were not sent", len(out.Failed))
	}
	return err
}

func TestQuietGroupsPassANoisyOne(t *testing.T) {
	t.Parallel()
	s := start(t, options{Setup: harness.Setup{Brokers: 2}})
	q := s.api.standard(t, nil)
	for range 60 {
		require.NoError(t, q.sendGroups(t, "noisy", "noisy", "noisy", "noisy", "noisy", "noisy", "noisy", "noisy", "noisy", "noisy"))
	}
	q.await(t, 50)
	require.NoError(t, q.sendGroups(t, "a", "b", "a"))
	q.send(t, "no group")
	require.Subset(t, bodiesOf(q.receive(t, 10)), []string{"a", "b", "no group", "noisy"})
	require.Len(t, q.await(t, 544), 544)
	require.Equal(t, counts{inFlight: 604}, q.counts(t))
}

// rowsInAllTables returns the numbers of rows in the tables that have any.
func (s *stack) rowsInAllTables(t *testing.T) (total int, byTable map[string]int) {
	byTable = map[string]int{}
	for _, table := range harness.Value[[]string](t, s.DB, `SELECT array_agg(schemaname || '.' || tablename) FROM pg_tables WHERE schemaname LIKE 'queen%'`) {
		if n := harness.Value[int](t, s.DB, `SELECT count(*) FROM `+table); n > 0 {
			total, byTable[table] = total+n, n
		}
	}
	return total, byTable
}

// Spring gives every message of a FIFO queue a random group. The test ages the rows by half an hour instead of waiting.
func TestGroupsOfOneMessageLeaveAlmostNothing(t *testing.T) {
	t.Parallel()
	messages := longtest.Pick(3000, 200_000)
	s := start(t, options{Setup: harness.Setup{Env: []string{"METRICS_FLUSH_MS=1000"}}})
	q := s.api.fifo(t, attrs{"ContentBasedDeduplication": "true"})
	var all errgroup.Group
	var sent, deleted atomic.Int64
	for range 8 {
		all.Go(func() (err error) {
			for n := sent.Add(10); n <= int64(messages) && err == nil; n = sent.Add(10) {
				err = q.sendGroups(t, numbered(fmt.Sprint(n, "-"), 10)...)
			}
			return err
		})
		all.Go(func() error {
			for deleted.Load() < int64(messages) && !t.Failed() {
				in := &sqs.DeleteMessageBatchInput{QueueUrl: &q.url}
				for i, m := range q.receiveWith(t, sqs.ReceiveMessageInput{MaxNumberOfMessages: 10, WaitTimeSeconds: 1}) {
					in.Entries = append(in.Entries, types.DeleteMessageBatchRequestEntry{Id: new(strconv.Itoa(i)), ReceiptHandle: m.ReceiptHandle})
				}
				if len(in.Entries) > 0 {
					out, err := q.api.DeleteMessageBatch(t.Context(), in)
					if err != nil {
						return err
					}
					deleted.Add(int64(len(out.Successful)))
				}
			}
			return nil
		})
	}
	require.NoError(t, all.Wait())
	require.Equal(t, messages, harness.Value[int](t, s.DB, `SELECT count(*) FROM queen.log_partitions`))

	for table, columns := range map[string][]string{
		"log_partitions": {"created_at", "last_write_at", "written_at", "oldest_live_at", "oldest_txn_at"}, "log_segments": {"created_at"},
		"log_txns": {"created_at"}, "log_consumers": {"created_at"}, "log_writes": {"written_at"}, "sqs_dedup": {"sent_at"},
	} {
		var set []string
		for _, column := range columns {
			set = append(set, column+" = "+column+" - INTERVAL '28 minutes'")
		}
		s.DB.Exec(t, `UPDATE queen.`+table+` SET `+strings.Join(set, ", "))
	}
	began := time.Now()
	harness.StartMaintainer(t, s.DB)
	harness.Eventually(t, longtest.Pick(timeout, 10*time.Minute), "the partitions are gone", func() bool {
		s.DB.Exec(t, `DELETE FROM queen.system_state WHERE key = 'maintenance_clock:retention_cleanup'`)
		time.Sleep(250 * time.Millisecond)
		return !harness.Value[bool](t, s.DB, `SELECT EXISTS (SELECT FROM queen.log_partitions)`)
	})
	t.Logf("retention and cleanup took %s for %d partitions", time.Since(began), messages)
	var left map[string]int
	defer func() { t.Log(left) }()
	harness.Eventually(t, timeout, "the tables hold almost nothing", func() bool {
		var total int
		total, left = s.rowsInAllTables(t)
		return total < 500+messages/50
	})
}
