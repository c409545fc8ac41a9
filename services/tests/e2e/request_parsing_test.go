package e2e_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

const (
	warningHeader = "Queen-Warning"
	timeForms     = `an RFC 3339 instant, a date, an HTTP date, epoch seconds or milliseconds, "now" or an age such as "5m ago"`
)

// requireUnderstood checks that a request was served without a warning.
func requireUnderstood(t *testing.T, a harness.Response, status int) {
	t.Helper()
	require.Equal(t, status, a.Status, a)
	require.Empty(t, a.Header.Get(warningHeader))
}

// requireRejected checks that a request got a 400 whose error has the given parts.
func requireRejected(t *testing.T, a harness.Response, parts ...string) {
	t.Helper()
	require.Equal(t, http.StatusBadRequest, a.Status, a)
	for _, part := range parts {
		require.Contains(t, a.Object(t)["error"], part)
	}
}

func TestOtherSpellingsAreUnderstoodFromPushToAck(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	push := fmt.Sprintf(`{"Items":[{"QUEUE":%q,"partition":42,"transaction_id":12345678901234567890,"Payload":{"a_b":1}}]}`, q)
	requireUnderstood(t, b.Post(t, pushPath+"/", push), http.StatusCreated)
	require.Equal(t, "duplicate", b.Post(t, pushPath, push).Objects(t)[0]["status"])

	m := b.Pop(t, q, "consumer_group=g&subscription-mode=Earliest&WAIT=0").Messages[0]
	require.Equal(t, []string{"g", "42", "12345678901234567890", `{"a_b":1}`}, []string{m.ConsumerGroup, m.Partition, m.TransactionID, string(m.Data)})

	a := b.Post(t, ackPath, fmt.Sprintf(`{"consumer_group":"g","transaction-id":%s,"PartitionID":%q,"lease_id":%q,"status":"Completed"}`,
		m.TransactionID, m.PartitionID, m.LeaseID))
	requireUnderstood(t, a, http.StatusOK)
	require.Equal(t, true, a.Objects(t)[0]["leaseReleased"])
	b.RequireNone(t, harness.PopPath(q, "consumerGroup=g"))
	b.RequireNone(t, harness.PopPath(q, "consumerGroup=late&subscriptionMode=LATEST"))
}

func TestPoppedMessagesAreAcksOfTheirOwnGroup(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	b.PushTogether(t, q, "", 2)
	var popped struct{ Messages json.RawMessage }
	b.Get(t, harness.PopPath(q, "consumerGroup=g")).Into(t, &popped)

	requireRejected(t, b.Post(t, batchPath, `{"consumerGroup":"other","acknowledgments":`+string(popped.Messages)+`}`), "consumerGroup", "contradicts")
	a := b.Post(t, batchPath, `{"acknowledgments":`+string(popped.Messages)+`}`)
	requireUnderstood(t, a, http.StatusOK)
	require.Equal(t, true, a.Objects(t)[1]["leaseReleased"])
	b.RequireNone(t, harness.PopPath(q, "consumerGroup=g"))
	require.Len(t, b.Pop(t, q, "").Messages, 2, "queue mode has not moved")
}

func TestLikelyMistakesAreRejected(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	const ids = `"transactionId":"t","partitionId":"019a0000-0000-7000-8000-000000000000"`
	for _, c := range []struct{ path, body, want string }{
		{pushPath, `{"items":[{"queue":"Q","payload":1,"partitionKey":"k"}]}`, `did you mean "partition"`},
		{pushPath, `{"items":[{"queue":"Q","payload":1,"delay_seconds":5}]}`, `"delay_seconds": did you mean "delayMs"`},
		{pushPath, `{"items":[{"queue":"Q","payload":1,"transactionId":"a","transaction_id":"b"}]}`, `given twice with different values`},
		{txPath, `{"operations":[{"type":"push","items":[{"queue":"Q","body":1}]}]}`, `did you mean "payload"`},
		{txPath, `{"operations":[{"type":"push","queue":"Q"}]}`, "missing field `payload`"},
		{txPath, `{"operations":[{"type":"push","queue":"Q","payload":1}],"timer":[]}`, `did you mean "timers"`},
		{ackPath, `{` + ids + `,"success":false}`, `did you mean "status"`},
		{ackPath, `{}`, "the partitionId and the transactionId"},
		{batchPath, `{"group":"g","acknowledgments":[{` + ids + `}]}`, `did you mean "consumerGroup"`},
		{confPath, `{"queue":"Q","option":{"leaseTime":7}}`, `did you mean "options"`},
		{confPath, `{"queue":"Q","options":{"leaseTime":-1}}`, `options.leaseTime: a whole number from 0`},
		{"/api/v1/lease/l/extend", `{"second":5}`, `did you mean "seconds"`},
	} {
		requireRejected(t, b.Post(t, c.path, strings.ReplaceAll(c.body, `"Q"`, `"`+q+`"`)), c.want)
	}
	requireRejected(t, b.Get(t, harness.PopPath(q, "group=g")), `did you mean "consumerGroup"`)
	requireRejected(t, b.Get(t, harness.PopPath(q, conflate+"&autoAck=true")), "autoAck")
	require.False(t, b.DB.HasQueue(t, q))
}

func TestUnknownNamesAreRejectedUnlessTheCallOnlyReads(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t)
	const repeats = 20 // on one connection, to cover the fast path and the pop query cache too
	for range repeats {
		for want, a := range map[string]harness.Response{
			`unknown parameter "x"`:      b.Post(t, pushPath+"?x=1", `{"items":[{"queue":"q","payload":1}]}`),
			`unknown member "runAt"`:     b.Post(t, pushPath, `{"items":[{"queue":"q","payload":1},{"queue":"q","payload":2,"runAt":2}]}`),
			`unknown parameter "colour"`: b.Get(t, harness.PopPath("q", "wait=true&colour=red")),
		} {
			require.Equal(t, http.StatusBadRequest, a.Status, a)
			require.Contains(t, a.ErrorText(t), want)
		}
		a := b.Get(t, "/api/v1/resources/namespaces?f%C3%A4rg%0D%0A=1")
		require.Equal(t, `unknown parameter "f\u00e4rg\r\n" is ignored`, a.Header.Get(warningHeader))
	}
	require.False(t, b.DB.HasQueue(t, "q"))
	require.InDelta(t, repeats, b.Metric(t, `queen_http_request_warnings_total{http_route="/api/v1/resources/namespaces"}`), 0)
}

func TestCallsThatDeleteOrSeekTakeOnlyKnownFilters(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	b.PushEach(t, q, "", 2)
	m := b.Pop(t, q, "batch=1&consumerGroup="+q).Messages[0]
	b.AckOK(t, q, m.Ack("dlq"))
	group, message := "/api/v1/consumer-groups/"+q, "/api/v1/messages/"+m.PartitionID+"/"+m.TransactionID
	purge, seek := "/api/v1/dlq?queue="+q, group+"/queues/"+q+"/seek"
	for _, c := range []struct{ method, path, body, want string }{
		{"DELETE", purge + "&id=x", "", `"id"; the known ones are queue, consumerGroup, partition, from, to`},
		{"DELETE", purge + "&limit=1", "", `"limit"`},
		{"DELETE", purge + "&consumerGroup=", "", `"consumerGroup" is empty`},
		{"DELETE", purge + "&to=null", "", `to must be`},
		{"DELETE", purge + "&queue=other", "", `"queue" is given twice`},
		{"DELETE", purge, `{"id":"x"}`, `"id"`},
		{"DELETE", group + "?queue=other", "", `"queue"`},
		{"DELETE", group + "/queues/" + q + "?partition=p", "", `"partition"`},
		{"DELETE", queuesPath + "/" + q + "?dryRun=true", "", `"dryRun"`},
		{"DELETE", queuesPath + "/" + q, `{"partition":"p"}`, `"partition"`},
		{"DELETE", message + "?consumerGroup=other", "", `"consumerGroup"`},
		{"POST", message + "/retry", `{"queue":"other"}`, `"queue"`},
		{"POST", "/api/v1/dlq/" + m.ID + "/replay?queue=other", ``, `"queue"`},
		{"POST", seek, `{"toEnd":true,"partition":"p"}`, `"partition"`},
		{"POST", seek + "?dryRun=1", `{"toEnd":true}`, `"dryRun"`},
		{"POST", group + "/queues/" + q + "/partitions/Default/seek/", `{"position":0}`, `"position"`},
	} {
		a, err := b.Call(t.Context(), c.method, c.path, []byte(c.body))
		require.NoError(t, err)
		requireRejected(t, a, c.want)
	}
	// Go's zero time is an ordinary bound, not "unset".
	require.InDelta(t, 0, b.Delete(t, purge+"&to=0001-01-01T00:00:00Z").Object(t)["deleted"], 0)
	require.Len(t, b.DLQ(t, q, ""), 1)
	require.JSONEq(t, "1", string(b.Pop(t, q, "consumerGroup="+q).Messages[0].Data), "the cursor is where it was")
}

func TestTimesAreReadAlikeOnEveryRoute(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	b.PushEach(t, q, "", 1)
	for i, past := range []string{"1577836800", "Tue, 14 Nov 2023 22:13:20 GMT", "2020-01-01 08:00+01", "1w ago", "0001-01-01T00:00:00+23:00"} {
		group := fmt.Sprint(q, i)
		b.Pop(t, q, "autoAck=true&subscriptionMode=new&consumerGroup="+group+"&subscriptionFrom="+url.QueryEscape(past))
		requireUnderstood(t, b.Post(t, "/api/v1/consumer-groups/"+group+"/queues/"+q+"/seek", fmt.Sprintf(`{"timestamp":%q}`, past)), http.StatusOK)
		b.Pop(t, q, "consumerGroup="+group)
	}
	for _, edge := range []string{"0000-01-01T00:00:00+23:59", "9999-12-31T23:59:59.999999999-23:59"} {
		for _, path := range []string{
			"dlq", "messages", "status", "status/queues", "status/analytics", "analytics/queue-lag", "analytics/queue-ops",
			"analytics/retention", "analytics/workload", "analytics/system-metrics", "analytics/worker-metrics", "analytics/queue-parked-replicas",
		} {
			for _, query := range []string{"from=T", "to=T", "from=T&to=T"} {
				a := b.Get(t, "/api/v1/"+path+"?queue="+q+"&"+strings.ReplaceAll(query, "T", url.QueryEscape(edge)))
				require.Contains(t, []int{http.StatusOK, http.StatusBadRequest}, a.Status, "%s %s %s: %s", path, query, edge, a)
			}
		}
		for path, body := range map[string]string{
			"consumer-groups/" + q + "0/subscription":          `{"subscriptionTimestamp":%q}`,
			"consumer-groups/" + q + "0/queues/" + q + "/seek": `{"timestamp":%q}`,
			"partitions/changed":                               `{"entries":[{"queue":"` + q + `","since":%q}]}`,
		} {
			requireUnderstood(t, b.Post(t, "/api/v1/"+path, fmt.Sprintf(body, edge)), http.StatusOK)
		}
	}
}

func TestConfigureNamesOptionsWithoutEffect(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	warned := func(members string) (options []string) {
		a := b.Post(t, confPath, `{"queue":"`+q+`",`+members+`}`)
		require.Equal(t, http.StatusOK, a.Status, a)
		var body struct {
			Warnings []struct{ Option, Message string }
		}
		a.Into(t, &body)
		for _, w := range body.Warnings {
			require.NotEmpty(t, w.Message)
			options = append(options, w.Option)
		}
		return options
	}
	require.ElementsMatch(t, []string{"ttl", "retentionSeconds", "deadLetterQueue"},
		warned(`"options":{"priority":-1,"retryDelay":50,"maxSize":"7","ttl":3600,"retentionSeconds":9,"deadLetterQueue":false}`))
	require.Empty(t, warned(`"mode":"Merge","options":{"retention_enabled":true,"dlqAfterMaxRetries":false}`), "the stored options give them an effect")
	require.Empty(t, warned(`"namespace":null,"options":{"leaseTime":300,"priority":0,"maxSize":0,"retentionEnabled":false,"retentionSeconds":0,"encryptionEnabled":false}`))
}

func TestALimitAboveTheMaximumIsTheMaximum(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	for _, path := range []string{"dlq", "messages", "status/queues", "traces/names", "traces/by-name/" + q} {
		var page struct{ Pagination struct{ Limit int } }
		a := b.Get(t, "/api/v1/"+path+"?limit=99999999999999999999&queue="+q)
		require.Equal(t, http.StatusOK, a.Status, a)
		if a.Into(t, &page); path != "messages" {
			require.Equal(t, 1000, page.Pagination.Limit, path)
		}
	}
	requireUnderstood(t, b.Get(t, "/api/v1/consumer-groups/lagging?limit=1000"), http.StatusOK)
	require.Contains(t, b.Get(t, "/api/v1/consumer-groups/lagging?limit=1001").Header.Get(warningHeader), "limit is cut to 1000")
}
