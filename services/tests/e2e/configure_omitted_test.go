package e2e_test

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestAnOmissionEndsNoProtection(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t)
	putDefaults(t, b.Client, `{"maxSize":99,"maxDeliveries":9,"deadLetterQueue":false,"dlqAfterMaxRetries":false,"dedupWindowSeconds":60}`)
	protections := members{
		"onExhausted": "halt", "maxSize": 10.0, "maxDeliveries": 5.0, "deadLetterQueue": true, "dlqAfterMaxRetries": true, "dedupWindowSeconds": 61.0,
		"partitionIdleSeconds": 7.0,
	}
	fresh := b.Configure(t, "fresh", `{}`)["options"].(members)
	for option := range protections {
		b.Configure(t, "payments", mustJSON(t, with(protections, "windowBuffer", 5)))
		got := b.Configure(t, "payments", fmt.Sprintf(`{%q:null}`, option))["options"]
		require.Subset(t, got, with(protections, option, fresh[option], "windowBuffer", 0.0), "null resets %s, and nothing else that protects", option)
	}
	b.Configure(t, "payments", `{"maxSize":0,"maxDeliveries":0,"dedupWindowSeconds":1}`)
	require.Subset(t, b.Configure(t, "payments", `{}`)["options"], members{"maxSize": 99.0, "maxDeliveries": 9.0, "dedupWindowSeconds": 60.0})
}

func TestAnOmissionStartsNoDeletion(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t)
	putDefaults(t, b.Client, `{"retentionEnabled":true,"retentionSeconds":1,"completedRetentionSeconds":1,"maxWaitTimeSeconds":1,"partitionIdleSeconds":1}`)
	off := members{"retentionEnabled": false, "retentionSeconds": 60.0, "completedRetentionSeconds": 0.0, "maxWaitTimeSeconds": 0.0, "partitionIdleSeconds": 0.0}
	for _, c := range []struct {
		mode, options string
		want          members
	}{
		{"replace", `{"leaseTime":30}`, off},
		{"replace", `{"completedRetentionSeconds":5}`, with(off, "completedRetentionSeconds", 5.0)},
		{"replace", `{"retentionEnabled":true}`, with(off, "retentionEnabled", true, "retentionSeconds", 0.0)},
		{"replace", `{"retentionEnabled":null}`, with(off, "retentionEnabled", true, "retentionSeconds", 0.0)},
		{"merge", `{"retentionEnabled":true,"completedRetentionSeconds":5}`, with(off, "retentionEnabled", true, "retentionSeconds", 0.0, "completedRetentionSeconds", 5.0)},
		{"merge", `{"retentionEnabled":true}`, with(off, "retentionEnabled", true)},
	} {
		b.Configure(t, "audit", mustJSON(t, off))
		for range 2 {
			a := b.Post(t, confPath, fmt.Sprintf(`{"queue":"audit","mode":%q,"options":%s}`, c.mode, c.options))
			require.Subset(t, a.Object(t)["options"], c.want, c)
		}
	}
}

func TestAnOmissionLengthensOrEndsARetentionButNeverShortensIt(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t)
	const own = `{"retentionEnabled":true,"retentionSeconds":600,"completedRetentionSeconds":300,"maxWaitTimeSeconds":900}`
	b.Configure(t, "q", own)
	require.Subset(t, b.Configure(t, "q", `{}`)["options"], members{"retentionEnabled": false, "retentionSeconds": 0.0, "maxWaitTimeSeconds": 0.0})
	putDefaults(t, b.Client, `{"retentionEnabled":true,"retentionSeconds":601,"completedRetentionSeconds":299}`)
	b.Configure(t, "q", own)
	require.Subset(t, b.Configure(t, "q", `{}`)["options"], members{"retentionEnabled": true, "retentionSeconds": 601.0, "completedRetentionSeconds": 300.0})
}

func TestConfigureRejectsWhatItWouldIgnore(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	for rest, want := range map[string]string{
		`"options":{"encrypt":true}`:                     `did you mean "encryptionEnabled"`,
		`"options":{"retryLimt":1}`:                      `did you mean "retryLimit"`,
		`"options":{"visibility":1}`:                     "leaseTime",
		`"options":{"_merge":true}`:                      "leaseTime",
		`"config":{"leaseTime":1}`:                       "options",
		`"leaseTime":1,"options":{}`:                     `leaseTime is outside "options"`,
		`"ttl":60`:                                       "maxWaitTimeSeconds",
		`"options":{"ttl":60,"maxWaitTimeSeconds":61}`:   "maxWaitTimeSeconds",
		`"options":{"ttl":60,"retentionSeconds":60}`:     "maxWaitTimeSeconds",
		`"options":{"ttl":60,"retentionEnabled":"true"}`: "maxWaitTimeSeconds",
	} {
		a := b.Post(t, confPath, fmt.Sprintf(`{"queue":%q,%s}`, q, rest))
		require.Equal(t, http.StatusBadRequest, a.Status, "%s: %s", rest, a)
		require.Contains(t, a.ErrorText(t), want, rest)
	}
	require.Equal(t, http.StatusNotFound, b.Get(t, "/api/v1/resources/queues/"+q).Status)
	require.Equal(t, with(optionDefaults(), "ttl", 3600.0), b.Configure(t, q, `{"ttl":3600}`)["options"], "a ttl that is written back deletes nothing")
	require.Subset(t, b.Configure(t, q, `{"ttl":60,"retentionEnabled":true,"retentionSeconds":60}`)["options"], members{"ttl": 60.0})
}

func TestAPopByLabelTakesHigherPrioritiesFirst(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	for _, priority := range []int{0, 7, -1, 3} {
		queue := fmt.Sprint(q, priority)
		b.Configure(t, queue, fmt.Sprintf(`{"namespace":%q,"priority":%d}`, q, priority))
		for partition := range 3 {
			b.PushQueued(t, harness.Item{Queue: queue, Partition: fmt.Sprint(partition), Payload: priority})
		}
	}
	var got []int
	for range 12 {
		var popped struct{ Messages []struct{ Data int } }
		b.Get(t, "/api/v1/pop?wait=true&consumerGroup=g&namespace="+q).Into(t, &popped)
		require.Len(t, popped.Messages, 1)
		got = append(got, popped.Messages[0].Data)
	}
	require.Equal(t, []int{7, 7, 7, 3, 3, 3, 0, 0, 0, -1, -1, -1}, got)
}
