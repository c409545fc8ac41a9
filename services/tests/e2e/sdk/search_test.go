package sdk

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestSearchesContinueFromTheirPages(t *testing.T) {
	a := administer(t)
	a.fill("Key-A", 2)
	a.fill("Key-B", 2)
	a.settle("g", "Key-A", 1, "dlq")

	search := client.MessageSearch{TransactionID: "m0", Queue: a.queue, Limit: 1}
	var messages []client.StoredMessage
	var dead []client.DeadLetter
	for more := true; more; more = search.After != "" {
		page, err := a.SearchMessages(t.Context(), search)
		require.NoError(t, err)
		messages, dead, search.After = append(messages, page.Messages...), append(dead, page.DeadLetters...), page.Next
	}
	require.Len(t, messages, 2)
	require.Equal(t, []client.GroupSkip{{Group: "g", Reason: "dead_letter"}}, messages[0].Skipped.Groups)
	require.Nil(t, messages[1].Skipped)
	require.Len(t, dead, 1)
	require.Equal(t, "Key-A", dead[0].Partition)

	names := client.PartitionSearch{Contains: "EY-", Queue: a.queue, Limit: 1}
	for _, want := range []string{"Key-A", "Key-B"} {
		page, err := a.SearchPartitions(t.Context(), names)
		require.NoError(t, err)
		require.Equal(t, want, page.Partitions[0].Name)
		names.After = page.Next
	}
	require.Empty(t, names.After)
}

func TestBacklogAndPollingOfAQueue(t *testing.T) {
	a := administer(t)
	_, err := a.Backlog(t.Context(), client.BacklogFilter{Queue: a.queue})
	require.ErrorIs(t, err, client.ErrNotFound)
	a.fill("p", 3)
	a.settle("g", "p", 1, "completed")
	harness.Eventually(t, 30*time.Second, "a sample and a poll", func() bool {
		require.Equal(t, http.StatusOK, harness.Shared(t).Post(t, "/api/v1/stats/refresh", "").Status)
		backlog, err := a.Backlog(t.Context(), client.BacklogFilter{Queue: a.queue})
		require.NoError(t, err)
		group, err := a.Group(t.Context(), a.queue, "g")
		require.NoError(t, err)
		return backlog.Pending == 2 && len(backlog.Points) > 0 && group.Consumers == "polling" && !group.LastPollAt.IsZero()
	})
}
