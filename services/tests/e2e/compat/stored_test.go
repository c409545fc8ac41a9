package compat_test

import (
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// options differ from the defaults wherever that does not hide or delete a message.
const options = `{"leaseTime":3600,"retryLimit":7,"deadLetterQueue":true,"dlqAfterMaxRetries":true,"dedupWindowSeconds":7200,
	"retentionEnabled":true,"retentionSeconds":86400,"completedRetentionSeconds":43200,"priority":3,"maxSize":5000,"retryDelay":250}`

const oneDayMs = 86_400_000

// stored records what fill has put into a database.
type stored struct {
	items    []harness.Item       // of the queue orders
	results  []harness.PushResult // one for each item
	lease    harness.Popped       // the group "holder" has not acknowledged it
	dueTimer string               // message id of a timer that is due
}

// noise is a JSON string that does not compress.
func noise(n int) string {
	bytes := make([]byte, n)
	_, _ = rand.Read(bytes) // it never fails
	return `"` + base64.StdEncoding.EncodeToString(bytes) + `"`
}

// repetitive is a JSON string that compresses well.
func repetitive(n int) string { return `"` + strings.Repeat("repeat ", n/7) + `"` }

// fill stores every kind of data through a broker. No sweeper may run meanwhile.
func fill(t *testing.T, b *harness.Broker) stored {
	t.Helper()
	var s stored
	post(t, b, "/api/v1/configure", `{"queue":"orders","namespace":"shop","task":"billing","options":`+options+`}`)
	b.Configure(t, "slow", `{"delayedProcessing":600,"windowBuffer":30,"minPopWaitTime":20,"maxWaitTimeSeconds":86400,"dedupWindowSeconds":0}`)
	for _, segment := range [][]harness.Item{
		items("orders", "mixed", "a", `1`, `null`, `{"text":"zażółć 🐝"}`),
		items("orders", "mixed", "b", repetitive(500), `[1.50,12345678901234567890]`),
		items("orders", "mixed", "c", noise(300)),
		items("orders", "raw", "d", noise(100)),
		items("orders", "raw", "e", noise(150_000), noise(20_000)), // more than one zstd block
		items("orders", "compressed", "f", repetitive(600)),
		items("orders", "compressed", "g", repetitive(200_000), repetitive(50_000)),
	} {
		s.items, s.results = append(s.items, segment...), append(s.results, b.Push(t, segment...)...)
	}
	s.lease = fillCursors(t, b)

	apply(t, b, "/api/v1/kv", `{"op":"put","ns":"state","key":"cart","value":{"items":["ü",2]},"ttlSeconds":86400}`)
	apply(t, b, "/api/v1/kv", `{"op":"incr","ns":"state","key":"count","delta":41,"forever":true}`)
	apply(t, b, "/api/v1/timers", timer("reminders", "tomorrow", oneDayMs, `{"when":"tomorrow"}`))
	s.dueTimer = fmt.Sprint(apply(t, b, "/api/v1/timers", timer("reminders", "due", 0, `{"when":"now"}`))["messageId"])
	post(t, b, "/api/v1/traces", fmt.Sprintf(
		`{"transactionId":"a-0","partitionId":%q,"consumerGroup":"partway","eventType":"step","traceNames":["checkout"],"data":{"step":1}}`, s.lease.PartitionID))
	return s
}

// fillCursors leaves groups in different states on the partition "mixed", and returns the
// lease of one of them.
func fillCursors(t *testing.T, b *harness.Broker) harness.Popped {
	t.Helper()
	take := func(group string, n int) harness.Popped {
		popped := b.PopPartition(t, "orders", "mixed", fmt.Sprintf("consumerGroup=%s&subscriptionMode=all&batch=%d", group, n))
		require.Len(t, popped.Messages, n)
		return popped
	}
	b.AckOK(t, "finished", take("finished", 6).Acks("completed")...)
	b.AckOK(t, "partway", take("partway", 2).Acks("completed")...)
	b.AckOK(t, "retrying", take("retrying", 1).Acks("failed")...)
	for range 2 {
		ack := take("rejecting", 1).Messages[0].Ack("dlq")
		ack.Error = "cannot bill " + ack.TransactionID
		b.AckOK(t, "rejecting", ack)
	}
	b.RequireNone(t, harness.PopPath("orders", "consumerGroup=latecomer&subscriptionMode=new"))
	return take("holder", 4)
}

// views reads the stored data through requests that change nothing.
func (s stored) views(t *testing.T, b *harness.Broker) object {
	t.Helper()
	paths := []string{
		"resources/queues/orders", "resources/queues/slow", "dlq?queue=orders", "messages?queue=orders&to=2999-01-01T00:00:00Z",
		"kv/state/cart", "kv/state/count", "timers/reminders", "timers/reminders/tomorrow",
		"traces/names", "traces/by-name/checkout", "traces/" + s.lease.PartitionID + "/a-0",
	}
	for _, group := range []string{"finished", "partway", "retrying", "rejecting", "latecomer", "holder"} {
		paths = append(paths, "consumer-groups/"+group)
	}
	for _, item := range s.items {
		paths = append(paths, "messages/"+b.DB.PartitionID(t, "orders", item.Partition)+"/"+item.TransactionID)
	}
	views := object{}
	for _, path := range paths {
		views[path] = get(t, b, "/api/v1/"+path)
	}
	for _, queue := range []string{"orders", "slow"} {
		views["options of "+queue] = post(t, b, "/api/v1/configure", `{"queue":"`+queue+`","mode":"merge","options":{}}`)
	}
	return views
}

// valueBreaks lists where after differs from the JSON value before. Members may be added.
func valueBreaks(path string, before, after any) []string {
	var breaks []string
	switch {
	case asObject(before) != nil && asObject(after) != nil:
		for _, name := range slices.Sorted(maps.Keys(asObject(before))) {
			if value, ok := asObject(after)[name]; !ok {
				breaks = append(breaks, path+"."+name+" is gone")
			} else if !slices.Contains(clockMembers, name) {
				breaks = append(breaks, valueBreaks(path+"."+name, asObject(before)[name], value)...)
			}
		}
	case len(asList(before)) > 0 && len(asList(before)) == len(asList(after)):
		for i, element := range asList(before) {
			breaks = append(breaks, valueBreaks(fmt.Sprintf("%s[%d]", path, i), element, asList(after)[i])...)
		}
	case !reflect.DeepEqual(before, after):
		breaks = append(breaks, fmt.Sprintf("%s has changed from %.200s to %.200s", path, fmt.Sprint(before), fmt.Sprint(after)))
	}
	return breaks
}

// unconverted drops the breaks that generation 9 has made on purpose: it has other built-in defaults, and has removed
// or zeroed the options that had no effect. Before generation 6, no delay or size had any.
func unconverted(released version, breaks []string) []string {
	converted := `\.(ttl|retryDelayActive|maxSizeActive) is gone$|\.retryDelay has changed from 1000 to 0$|\.effective\.retry(Delay|DelayActive|Backoff) `
	if released.generation < 6 {
		converted += `|\.(retryDelay|maxSize) has changed from \d+ to 0$`
	}
	if released.generation >= 9 {
		return breaks
	}
	return slices.DeleteFunc(breaks, regexp.MustCompile(converted).MatchString)
}

// clockMembers change as time passes, so only their presence is compared.
var clockMembers = []string{"timeLagSeconds"}

func TestPlantedChangesOfValuesAreFound(t *testing.T) {
	t.Parallel()
	before := parse(t, []byte(`{same: [{a: 1}], changed: [{a: 1}], shorter: [1, 2], gone: null, timeLagSeconds: 1}`))
	after := parse(t, []byte(`{same: [{a: 1, added: 2}], changed: [{a: 2}], shorter: [1], timeLagSeconds: 2}`))
	require.Equal(t,
		[]string{".changed[0].a has changed from 1 to 2", ".gone is gone", ".shorter has changed from [1 2] to [1]"},
		valueBreaks("", before, after))
}

// TestStoredDataOpensAfterTheUpgrade stops the release before the new version starts, so
// that nothing is served from the memory of a broker.
func TestStoredDataOpensAfterTheUpgrade(t *testing.T) {
	t.Parallel()
	eachRelease(t, firstStored, func(t *testing.T, released version) {
		db := harness.NewDatabaseFor(t, true)
		old := released.StartBroker(t, db)
		s := fill(t, old)
		s.requireRawAndCompressed(t, db)
		before := s.views(t, old)
		old.Terminate(t)

		b := current.StartBroker(t, db)
		t.Run("views", func(t *testing.T) {
			requireCompatible(t, unconverted(released, valueBreaks("", before, s.views(t, b))))
		})
		t.Run("segments", func(t *testing.T) { s.requireMessages(t, b) })
		t.Run("cursors", func(t *testing.T) { requireCursors(t, b) })
		t.Run("lease", func(t *testing.T) {
			b.PopPartition(t, "orders", "mixed", "consumerGroup=holder").RequireEmpty(t)
			require.Equal(t, 1, b.Extend(t, s.lease.LeaseID, `{"seconds":7200}`).Renewed)
			b.AckOK(t, "holder", s.lease.Messages[0].Ack("completed"))
			b.AckOK(t, "holder", s.lease.Acks("completed")[1:]...)
			require.Equal(t, []string{"b-1", "c-0"}, b.PopPartition(t, "orders", "mixed", "consumerGroup=holder&batch=10").IDs())
		})
		t.Run("dedup window", func(t *testing.T) {
			for i, result := range b.Push(t, s.items...) {
				require.Equal(t, "duplicate", result.Status, result.TransactionID)
				require.Equal(t, s.results[i].MessageID, result.MessageID, result.TransactionID)
			}
		})
		t.Run("dead letters", func(t *testing.T) {
			var replayed []string
			for _, deadLetter := range b.DLQ(t, "orders", "") {
				post(t, b, "/api/v1/dlq/"+deadLetter.ID+"/replay", `{"queue":"replayed"}`)
				replayed = append(replayed, pop(t, b, "replayed", "autoAck=true").Payloads()...)
			}
			require.ElementsMatch(t, []string{`1`, `null`}, replayed)
		})
		t.Run("keys", func(t *testing.T) {
			require.EqualValues(t, 42, apply(t, b, "/api/v1/kv", `{"op":"incr","ns":"state","key":"count","delta":1,"forever":true}`)["value"])
			put := fmt.Sprintf(`{"op":"put","ns":"state","key":"cart","value":0,"forever":true,"expect":%.0f}`, asObject(before["kv/state/cart"])["version"])
			require.Equal(t, true, apply(t, b, "/api/v1/kv", put)["applied"])
		})
		t.Run("timers", func(t *testing.T) {
			current.StartSweeper(t, db)
			popped := pop(t, b, "reminders", "batch=10")
			require.Equal(t, []string{`{"when":"now"}`}, popped.Payloads())
			require.Equal(t, s.dueTimer, popped.Messages[0].ID)
			require.Equal(t, true, get(t, b, "/api/v1/timers/reminders/tomorrow")["found"])
		})
	})
}

// requireRawAndCompressed proves that the release has stored both forms of a segment. A
// raw one is longer than its payloads.
func (s stored) requireRawAndCompressed(t *testing.T, db *harness.Database) {
	t.Helper()
	sizes := func(partition string) (blobs, payloads int) {
		for _, item := range s.items {
			if item.Partition == partition {
				payloads += len(payload(item))
			}
		}
		return harness.Value[int](t, db, `SELECT sum(length(blob)) FROM queen.log_segments WHERE partition_id = $1`, db.PartitionID(t, "orders", partition)), payloads
	}
	blobs, payloads := sizes("raw")
	require.Greater(t, blobs, payloads)
	blobs, payloads = sizes("compressed")
	require.Less(t, blobs, payloads/10)
}

// requireMessages reads the queue from its start and compares it with what was pushed.
func (s stored) requireMessages(t *testing.T, b *harness.Broker) {
	t.Helper()
	var messages []harness.Message
	for _, partition := range []string{"mixed", "raw", "compressed"} {
		popped := b.PopPartition(t, "orders", partition, "consumerGroup=reader&subscriptionMode=all&batch=100")
		messages = append(messages, popped.Messages...)
		b.AckOK(t, "reader", popped.Acks("completed")...)
	}
	require.Len(t, messages, len(s.items))
	for i, m := range messages {
		require.Equal(t, s.items[i].TransactionID, m.TransactionID)
		require.Equal(t, s.results[i].MessageID, m.ID, m.TransactionID)
		require.True(t, payload(s.items[i]) == string(m.Data), "the payload of %s is %.200s", m.TransactionID, m.Data) //nolint:testifylint // a diff of 200 KB helps nobody
	}
}

// requireCursors requires that every group continues where fillCursors left it.
func requireCursors(t *testing.T, b *harness.Broker) {
	t.Helper()
	for group, want := range map[string][]string{
		"finished": {}, "latecomer": {},
		"partway": {"a-2", "b-0", "b-1", "c-0"}, "rejecting": {"a-2", "b-0", "b-1", "c-0"},
		"retrying": {"a-0", "a-1", "a-2", "b-0", "b-1", "c-0"},
	} {
		popped := b.PopPartition(t, "orders", "mixed", "batch=10&consumerGroup="+group)
		require.Equal(t, want, popped.IDs(), group)
		if group == "retrying" {
			require.Equal(t, 2, popped.Messages[0].DeliveryAttempt)
		}
	}
}
