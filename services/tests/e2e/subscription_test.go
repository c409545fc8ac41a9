package e2e_test

import (
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// TestFirstPopDecidesWhereAGroupStarts pushes 0..2 before the group's first
// pop and 3 after it, over each route, and compares what the group sees.
func TestFirstPopDecidesWhereAGroupStarts(t *testing.T) {
	t.Parallel()
	all, tail := numbers(0, 4), numbers(3, 4)
	cases := map[string]struct {
		query string
		want  []string
	}{
		"no intent follows the broker's default, all": {"consumerGroup=g", all},
		"from_beginning":                  {"consumerGroup=g&subscriptionMode=from_beginning", all},
		"new":                             {"consumerGroup=g&subscriptionMode=new", tail},
		"new and now":                     {"consumerGroup=g&subscriptionMode=new&subscriptionFrom=now", tail},
		"now beats all":                   {"consumerGroup=g&subscriptionMode=all&subscriptionFrom=now", tail},
		"an old instant beats new":        {"consumerGroup=g&subscriptionMode=new&subscriptionFrom=2001-02-03T04:05:06Z", all},
		"a later instant":                 {"consumerGroup=g&subscriptionFrom=2999-01-01T00:00:00Z", tail},
		"queue mode starts at the oldest": {"", all},
	}
	routes := map[string]func(q, query string) string{
		"wildcard":  harness.PopPath,
		"partition": func(q, query string) string { return harness.PopPartitionPath(q, "Default", query) },
		"discovery": func(q, query string) string { return "/api/v1/pop?namespace=" + q + "&" + query },
	}
	for route, path := range routes {
		for name, c := range cases {
			t.Run(route+"/"+name, func(t *testing.T) {
				t.Parallel()
				b, q := shared(t)
				b.PushEach(t, q, "", 3)
				got := drain(t, b, path(q, c.query+"&batch=2"))
				b.PushQueued(t, harness.Item{Queue: q, Payload: 3})
				// Later pops carry no subscription parameters.
				group := ""
				if strings.HasPrefix(c.query, "consumerGroup=g") {
					group = "consumerGroup=g&"
				}
				got = append(got, drain(t, b, path(q, group+"batch=2"))...)
				require.Equal(t, c.want, got)
			})
		}
	}
}

// drain pops until nothing is left.
func drain(t *testing.T, b *harness.Broker, path string) []string {
	t.Helper()
	var got []string
	for empty := 0; empty < 4; { // one broker may not know yet what another has stored
		p, err := b.TryPop(t.Context(), path+"&autoAck=true")
		require.NoError(t, err)
		if len(p.Messages) > 0 {
			got, empty = append(got, p.Payloads()...), 0
			continue
		}
		empty++
		pause(t.Context())
	}
	return got
}

func TestSubscriptionFromAnInstantInsideTheLog(t *testing.T) {
	t.Parallel()
	for route, path := range map[string]func(q, query string) string{
		"wildcard":  harness.PopPath,
		"partition": func(q, query string) string { return harness.PopPartitionPath(q, "Default", query) },
	} {
		t.Run(route, func(t *testing.T) {
			t.Parallel()
			b, q := shared(t)
			b.PushEach(t, q, "", 6)
			// Segment n is from 10:00:00 plus n minutes.
			pid := b.DB.PartitionID(t, q, "Default")
			b.DB.Exec(t, `UPDATE queen.log_segments SET created_at = '2020-06-01T10:00:00Z'::timestamptz + make_interval(mins => base_offset::int)
				WHERE partition_id = $1`, pid)
			for i, c := range []struct {
				from string
				want []string
			}{
				{"2020-06-01T10:02:00Z", numbers(2, 6)},
				{"2020-06-01T10:02:00.000001Z", numbers(3, 6)},
				{"2020-06-01T12:02:00+02:00", numbers(2, 6)},
				{"2020-06-01T05:31:59-04:30", numbers(2, 6)},
				{"2020-06-01T10:01:59.5Z", numbers(2, 6)},
				{"2020-06-01T10:05:00Z", numbers(5, 6)},
				{"2020-06-01T10:05:01Z", nil},
				{"2020-06-01T09:00:00Z", numbers(0, 6)},
			} {
				query := fmt.Sprintf("consumerGroup=g%d&subscriptionFrom=%s", i, url.QueryEscape(c.from))
				require.Equal(t, c.want, drain(t, b, path(q, query)), c.from)
			}
		})
	}
}

func TestInstantInsideASegmentStartsAtTheNextOne(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	b.PushTogether(t, q, "", 3)
	p := b.Pop(t, q, "consumerGroup=probe")
	at := createdAt(t, p.Messages[0])
	b.PushQueued(t, harness.Item{Queue: q, Payload: 3})
	require.Equal(t, numbers(0, 4), drain(t, b, harness.PopPath(q, "consumerGroup=a&subscriptionFrom="+at.Format(time.RFC3339Nano))))
	require.Equal(t, numbers(3, 4), drain(t, b, harness.PopPath(q, "consumerGroup=b&subscriptionFrom="+at.Add(time.Microsecond).Format(time.RFC3339Nano))))
}

func TestUnreadableInstantRegistersNothing(t *testing.T) {
	t.Parallel()
	for _, from := range []string{"yesterday", "2020-13-45T99:99:99Z", "'; DROP TABLE x", "12345678901234567890"} {
		t.Run(from, func(t *testing.T) {
			t.Parallel()
			b, q := shared(t)
			b.PushEach(t, q, "", 1)
			query := "consumerGroup=g&subscriptionFrom=" + url.QueryEscape(from)
			for _, path := range []string{harness.PopPath(q, query), harness.PopPartitionPath(q, "Default", query), "/api/v1/pop?namespace=" + q + "&" + query} {
				requireRejected(t, b.Get(t, path), "subscriptionFrom must be "+timeForms)
			}
			require.Equal(t, numbers(0, 1), drain(t, b, harness.PopPath(q, "consumerGroup=g")))
		})
	}
}

func TestDefaultSubscriptionModeOfTheBroker(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, "DEFAULT_SUBSCRIPTION_MODE=new")
	q := queueName(t)
	b.PushEach(t, q, "", 2)
	b.RequireNone(t, harness.PopPath(q, "consumerGroup=g"))
	require.Equal(t, numbers(0, 2), drain(t, b, harness.PopPath(q, "consumerGroup=asks&subscriptionMode=all")))
	require.Equal(t, numbers(0, 2), drain(t, b, harness.PopPath(q, "consumerGroup=dates&subscriptionFrom=2001-01-01T00:00:00Z")))
	require.Equal(t, numbers(0, 2), drain(t, b, harness.PopPath(q, "")), "queue mode has no default to follow")
	b.PushQueued(t, harness.Item{Queue: q, Payload: 2})
	require.Equal(t, numbers(2, 3), drain(t, b, harness.PopPath(q, "consumerGroup=g")))
}
