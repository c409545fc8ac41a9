package e2e_test

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestEveryReplayGoesOnlyToTheGroupThatGaveItUp(t *testing.T) {
	t.Parallel()
	b := harness.Shared(t)
	for name, request := range map[string]func(queue string, d harness.DeadLetter) (path, body string){
		"redrive": func(queue string, _ harness.DeadLetter) (string, string) {
			return "/api/v1/dlq/redrive", fmt.Sprintf(`{"queue":%q,"limit":1}`, queue)
		},
		"filter": func(queue string, d harness.DeadLetter) (string, string) {
			return "/api/v1/dlq/redrive", fmt.Sprintf(`{"queue":%q,"consumerGroup":%q}`, queue, d.ConsumerGroup)
		},
		"replay": func(_ string, d harness.DeadLetter) (string, string) { return "/api/v1/dlq/" + d.ID + "/replay", `{}` },
		"partition": func(_ string, d harness.DeadLetter) (string, string) {
			return "/api/v1/dlq/" + d.ID + "/replay", `{"partition":"other"}`
		},
		"retry": func(_ string, d harness.DeadLetter) (string, string) {
			return "/api/v1/messages/" + d.PartitionID + "/" + d.TransactionID + "/retry", `{}`
		},
		// The groups read that queue too.
		"queue": func(queue string, d harness.DeadLetter) (string, string) {
			return "/api/v1/dlq/" + d.ID + "/replay", fmt.Sprintf(`{"queue":"%s-2"}`, queue)
		},
		"toQueue": func(queue string, _ harness.DeadLetter) (string, string) {
			return "/api/v1/dlq/redrive", fmt.Sprintf(`{"queue":%q,"toQueue":"%[1]s-2","limit":1}`, queue)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			queue := "own-replay-" + name
			received := func(group string) (n int) {
				for _, q := range []string{queue, queue + "-2"} {
					for _, partition := range []string{"p", "other"} {
						n += len(b.PopPartition(t, q, partition, "batch=10&autoAck=true&consumerGroup="+group).Messages)
					}
				}
				return n
			}
			b.PushTogether(t, queue, "p", 1)
			b.PushTogether(t, queue+"-2", "p", 1)
			failAll(t, b, queue, "mailer", 1)
			failAll(t, b, queue, "__QUEUE_MODE__", 1)
			require.Equal(t, []int{2, 1, 1}, []int{received("billing"), received("mailer"), received("__QUEUE_MODE__")})

			for left := 2; left > 0; left-- {
				dead := b.DLQ(t, queue, "")
				require.Len(t, dead, left)
				path, body := request(queue, dead[0])
				response := b.Post(t, path, body)
				require.Equal(t, http.StatusOK, response.Status, response)
				require.Equal(t, true, response.Object(t)["onlyGroup"])
			}
			require.Empty(t, b.DLQ(t, queue, ""))
			require.Equal(t, []int{0, 1, 1}, []int{received("billing"), received("mailer"), received("__QUEUE_MODE__")})
		})
	}
}

func TestRedriveBackFromAnotherQueueGoesOnlyToTheGroupThatGaveItUp(t *testing.T) {
	t.Parallel()
	b, queue := harness.Shared(t), queueName(t)
	received := func(group string) int {
		return len(b.PopPartition(t, queue, "p", "batch=10&autoAck=true&consumerGroup="+group).Messages)
	}
	b.PushTogether(t, queue, "p", 1)
	require.Equal(t, 1, received("billing"))
	for _, move := range []struct {
		from, to string
		only     bool
	}{{queue, queue + "-2", false}, {queue + "-2", queue, true}} {
		failAll(t, b, move.from, "mailer", 1)
		response := b.Post(t, "/api/v1/dlq/redrive", fmt.Sprintf(`{"queue":%q,"toQueue":%q}`, move.from, move.to))
		require.Equal(t, 1.0, response.Object(t)["replayed"], response)
		require.Equal(t, move.only, response.Object(t)["onlyGroup"] == true)
	}
	require.Equal(t, []int{0, 1}, []int{received("billing"), received("mailer")})
}
