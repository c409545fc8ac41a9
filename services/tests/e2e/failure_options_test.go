package e2e_test

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func mergeOptions(t *testing.T, b *harness.Broker, queue, options string) map[string]any {
	t.Helper()
	a := b.Post(t, confPath, fmt.Sprintf(`{"queue":%q,"mode":"merge","options":%s}`, queue, options))
	require.Equal(t, http.StatusOK, a.Status, a)
	return a.Object(t)["options"].(map[string]any)
}

func TestNewQueuesRetryTenTimesFromTwoSeconds(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t, harness.BuiltInDefaults)
	b.Configure(t, "configured", `{}`)
	b.Pop(t, "popped", "")
	for _, q := range []string{"configured", "popped", "pushed"} {
		b.PushQueued(t, harness.Item{Queue: q, Payload: 1})
		requireOptions(t, b.Client, q, object{"retryLimit": 10, "retryDelay": 2000, "retryBackoff": 2, "maxDeliveries": 0, "retentionEnabled": false})
		for _, seconds := range []float64{2, 4, 8} {
			var popped struct{ Messages []members }
			b.Get(t, "/api/v1/pop/queue/"+q+"?wait=true&consumerGroup="+q).Into(t, &popped)
			require.Equal(t, http.StatusOK, b.Post(t, "/api/v1/ack", mustJSON(t, with(popped.Messages[0], "status", "failed"))).Status)
			wait := harness.Value[float64](t, b.DB, `SELECT extract(epoch FROM retry_at - failed_at)::float8 FROM queen.log_consumers WHERE consumer_group = $1`, q)
			require.InEpsilon(t, seconds, wait, 0.11, q)
			if q != "pushed" || seconds == 8 { // one queue is enough to wait for
				break
			}
		}
	}
}

func TestTheFormerActiveFlagsSwitchNothingOn(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	for _, step := range []struct {
		options     string
		delay, size float64
	}{
		{`{"retryDelay":1000,"maxSize":5}`, 1000, 5},
		{`{"retryDelay":7,"retryDelayActive":true,"maxSize":6,"maxSizeActive":true}`, 7, 6},
		{`{"retryDelayActive":false}`, 0, 6},
		{`{"retryDelayActive":true}`, 1000, 6},
		{`{"retryDelay":7,"retryDelayActive":false,"maxSize":6,"maxSizeActive":false}`, 0, 0},
	} {
		require.Equal(t, with(optionDefaults(), "retryDelay", step.delay, "maxSize", step.size), mergeOptions(t, b, q, step.options), step)
		read := b.Get(t, "/api/v1/resources/queues/"+q).Object(t)["options"].(members)
		require.Equal(t, step.delay > 0, read["retryDelayActive"] == true, "the libraries of 0.4.0 read the flag: %v", step)
		require.Subset(t, b.Configure(t, q, mustJSON(t, read))["options"], members{"retryDelay": step.delay, "maxSize": step.size}, "written back after %v", step)
	}
}

func TestFailureOptionsRejectBadValues(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	for option, c := range map[string]struct {
		allowed   string
		good, bad []string
	}{
		"retryBackoff":     {"a number from 1 to", []string{`1`, `"1.5"`, `2147483647`}, []string{`0.99`, `-2`, `2147483648`, `1e999`, `"NaN"`, `"null"`, `""`, `true`, `[2]`}},
		"retryMaxDelay":    {"from 0 to", []string{`0`}, []string{`-1`, `1.5`, `"5s"`}},
		"retryLimit":       {"2147483647", []string{`2147483647`}, []string{`99999999999999`}},
		"maxDeliveries":    {"from 0 to", []string{`0`, `"3"`}, []string{`-1`, `2147483648`}},
		"onExhausted":      {"dlq, halt", []string{`"HALT"`, `"dlq"`, `null`}, []string{`"drop"`, `""`, `1`, `{}`}},
		"retryDelayActive": {"true or false", []string{`"true"`}, []string{`"on"`}},
	} {
		for _, value := range c.good {
			b.Configure(t, q, `{"`+option+`":`+value+`}`)
		}
		for _, value := range c.bad {
			a := b.Post(t, confPath, fmt.Sprintf(`{"queue":%q,"options":{%q:%s}}`, q, option, value))
			require.Equal(t, http.StatusBadRequest, a.Status, "%s %s: %s", option, value, a)
			require.Contains(t, a.ErrorText(t), option)
			require.Contains(t, a.ErrorText(t), c.allowed)
		}
	}
}

func TestWarningsNameTheCauseOrTheAlternative(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	for options, want := range map[string][2]string{
		`{"ttl":3600}`:       {"ttl", "maxWaitTimeSeconds"},
		`{"priority":1}`:     {},
		`{"retryBackoff":3}`: {"retryBackoff", "retryDelay is 0"},
		`{"retryDelay":50,"retryDelayActive":false}`:     {"retryDelay", "retryDelayActive"},
		`{"retryDelay":50,"retryLimit":0}`:               {"retryDelay", "retryLimit"},
		`{"retryDelay":300001}`:                          {"retryDelay", "retryMaxDelay"},
		`{"retryDelay":300000,"retryBackoff":3}`:         {"retryBackoff", "retryMaxDelay"},
		`{"retryDelay":50,"retryMaxDelay":99}`:           {"retryMaxDelay", "retryBackoff"},
		`{"maxSize":5,"maxSizeActive":false}`:            {"maxSize", "maxSizeActive"},
		`{"onExhausted":"halt","deadLetterQueue":false}`: {"deadLetterQueue", "halt"},
		`{"retryDelay":50,"retryBackoff":2,"retryMaxDelay":99,"maxDeliveries":2,"onExhausted":"halt","maxSize":5}`: {},
		mustJSON(t, optionDefaults()): {},
	} {
		b.DeleteQueue(t, q)
		warnings, _ := b.Configure(t, q, options)["warnings"].([]any)
		if want[0] == "" {
			require.Empty(t, warnings, options)
			continue
		}
		require.Len(t, warnings, 1, options)
		require.Equal(t, want[0], warnings[0].(members)["option"], options)
		require.Contains(t, warnings[0].(members)["message"], want[1], options)
	}
}
