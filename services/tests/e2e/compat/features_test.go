package compat_test

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

var encryptionKey = "QUEEN_ENCRYPTION_KEY=" + strings.Repeat("5a", 32)

// feature stores one kind of data through a released broker, while no sweeper runs. It returns the paths
// whose responses must stay the same, and a check that the new version goes on with the data.
type feature func(t *testing.T, old *harness.Broker) (views []string, check func(b *harness.Broker))

func TestDataOfGeneration6OpensAfterTheUpgrade(t *testing.T) {
	t.Parallel()
	eachRelease(t, 6, func(t *testing.T, released version) {
		for name, store := range map[string]feature{
			"headers": storeHeaders(false), "encrypted segments": storeHeaders(true), "holds": storeHolds,
			"schedules": storeSchedules, "staged messages": storeStaged, "stream state": storeStreamState,
		} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				db := harness.NewDatabaseFor(t, true)
				old := released.StartBroker(t, db, encryptionKey)
				paths, check := store(t, old)
				views := func(b *harness.Broker) object {
					all := object{}
					for _, path := range paths {
						all[path] = get(t, b, path)
					}
					return all
				}
				before := views(old)
				old.Terminate(t)

				b := current.StartBroker(t, db, encryptionKey)
				requireCompatible(t, valueBreaks("", before, views(b)))
				current.StartSweeper(t, db, encryptionKey)
				check(b)
			})
		}
	})
}

const someHeaders = `{"kind":"zażółć"}`

func withHeaders(pushed []harness.Item) []harness.Item {
	for i := range pushed {
		pushed[i].Headers = object{"kind": "zażółć"}
	}
	return pushed
}

// requireNext requires that a queue delivers these payloads next, each with someHeaders.
func requireNext(t *testing.T, b *harness.Broker, queue string, payloads ...string) {
	t.Helper()
	for _, want := range payloads {
		m := pop(t, b, queue, "batch=1&autoAck=true").Messages[0]
		require.Equal(t, want, string(m.Data))
		require.JSONEq(t, someHeaders, string(m.Headers))
	}
}

// storeHeaders stores messages, a dead letter and a timer that have headers.
func storeHeaders(encrypted bool) feature {
	return func(t *testing.T, old *harness.Broker) ([]string, func(*harness.Broker)) {
		t.Helper()
		for _, queue := range []string{"q", "timed"} {
			old.Configure(t, queue, fmt.Sprintf(`{"encryptionEnabled":%t}`, encrypted))
		}
		payloads := []string{`"dead"`, repetitive(5000), noise(500)}
		old.PushQueued(t, withHeaders(items("q", "p", "m", payloads...))...)
		old.AckOK(t, "", pop(t, old, "q", "batch=1").Acks("dlq")...)
		apply(t, old, "/api/v1/timers", strings.Replace(timer("timed", "k", 0, `"due"`), "{", `{"headers":`+someHeaders+`,`, 1))
		require.Equal(t, encrypted, harness.Value[bool](t, old.DB, `SELECT EXISTS (SELECT FROM queen.log_segment_keys)`))

		return []string{"/api/v1/dlq?queue=q", "/api/v1/timers/timed/k"}, func(b *harness.Broker) {
			post(t, b, "/api/v1/dlq/"+b.DLQ(t, "q", "")[0].ID+"/replay", `{}`)
			requireNext(t, b, "q", payloads[1], payloads[2], payloads[0])
			requireNext(t, b, "timed", `"due"`)
		}
	}
}

func storeHolds(t *testing.T, old *harness.Broker) ([]string, func(*harness.Broker)) {
	t.Helper()
	const group = "/api/v1/consumer-groups/g/queues/"
	options := map[string]string{
		"halted": `{"retryLimit":0,"onExhausted":"halt"}`, "waiting": `{"retryDelay":3600000,"retryMaxDelay":3600000}`, "paused": `{}`,
	}
	var views []string
	for queue := range options {
		old.Configure(t, queue, options[queue])
		old.PushQueued(t, items(queue, "p", "m", `1`)...)
		old.AckOK(t, "g", pop(t, old, queue, "consumerGroup=g").Acks("failed")...)
		views = append(views, group+queue+"/stuck")
	}
	post(t, old, group+"paused/partitions/p/pause", `{}`)

	return views, func(b *harness.Broker) {
		for queue := range options {
			require.Empty(t, b.PopPartition(t, queue, "p", "consumerGroup=g").Messages, queue)
			post(t, b, group+queue+"/partitions/p/resume", `{}`)
			require.Equal(t, []string{"m-0"}, pop(t, b, queue, "consumerGroup=g").IDs(), queue)
		}
	}
}

func storeSchedules(t *testing.T, old *harness.Broker) ([]string, func(*harness.Broker)) {
	t.Helper()
	old.Configure(t, "encrypted", `{"encryptionEnabled":true}`)
	var views []string
	for queue, when := range map[string]string{
		"plain": `"everyMs":1000`, "encrypted": `"everyMs":1000`, "cron": `"cron":"0 9 29 2 *","timezone":"Europe/Berlin"`,
	} {
		path := "/api/v1/schedules/" + queue + "/k"
		put, err := old.Call(t.Context(), http.MethodPut, path, []byte(`{`+when+`,"payload":"tick","headers":`+someHeaders+`}`))
		require.NoError(t, err)
		require.Equal(t, http.StatusOK, put.Status, put)
		views = append(views, path)
	}
	return views, func(b *harness.Broker) {
		requireNext(t, b, "plain", `"tick"`, `"tick"`)
		requireNext(t, b, "encrypted", `"tick"`)
	}
}

// storeStaged also shows that an application keeps its grant.
func storeStaged(t *testing.T, old *harness.Broker) ([]string, func(*harness.Broker)) {
	t.Helper()
	app := old.DB.Application(t, "00000000-0000-0000-0000-000000000001")
	send := func(queue, payload, delay string) {
		app.Exec(t, `SELECT queen.send($1, $2, headers => $3, deliver_at => now() + $4::text::interval)`, queue, payload, someHeaders, delay)
	}
	send("q", `1`, "0")
	send("q", `2`, "0")
	send("delayed", `"later"`, "1 day")

	return nil, func(b *harness.Broker) {
		send("q", `3`, "0")
		requireNext(t, b, "q", `1`, `2`, `3`)
		require.EqualValues(t, 1, b.DB.Exec(t, `UPDATE queen.log_staged_delayed SET deliver_at = now()`))
		requireNext(t, b, "delayed", `"later"`)
	}
}

func storeStreamState(t *testing.T, old *harness.Broker) ([]string, func(*harness.Broker)) {
	t.Helper()
	const query = `{"name":"count","source_queue":"q","config_hash":"v1"}`
	id := post(t, old, "/streams/v1/queries", query)["query_id"]
	old.PushQueued(t, items("q", "p", "m", `1`, `2`)...)
	ids := fmt.Sprintf(`"query_id":%q,"partition_id":%q`, id, old.DB.PartitionID(t, "q", "p"))
	cycle := func(b *harness.Broker) {
		popped := pop(t, b, "q", "consumerGroup=g&batch=1")
		require.Equal(t, true, post(t, b, "/streams/v1/cycle", fmt.Sprintf(`{%s,"consumer_group":"g","ack":{"leaseId":%q,"count":1},
			"state_ops":[{"type":"upsert","key":"last","value":%s}]}`, ids, popped.LeaseID, popped.Payloads()[0]))["success"])
	}
	cycle(old)

	return []string{"/streams/v1/queries"}, func(b *harness.Broker) {
		last := func() any {
			return asObject(asList(post(t, b, "/streams/v1/state/get", `{`+ids+`}`)["rows"])[0])["value"]
		}
		require.Equal(t, id, post(t, b, "/streams/v1/queries", query)["query_id"])
		require.EqualValues(t, 1, last())
		cycle(b)
		require.EqualValues(t, 2, last())
	}
}

func TestSpoolFilesAreDrainedByTheOtherVersion(t *testing.T) {
	t.Parallel()
	eachRelease(t, 6, func(t *testing.T, released version) {
		for name, c := range map[string]struct {
			from, to version
			env      []string
		}{
			"upgrade": {released, current, nil}, "encrypted upgrade": {released, current, []string{encryptionKey}},
			"rollback": {current, released, nil}, "encrypted rollback": {current, released, []string{encryptionKey}},
		} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				db, dir := harness.NewDatabaseFor(t, true), t.TempDir()
				env := append([]string{"FILE_BUFFER_DIR=" + dir}, c.env...)
				writer := c.from.StartBroker(t, db, env...)
				post(t, writer, "/api/v1/system/maintenance", `{"enabled":true}`)
				payloads := []string{`1`, repetitive(5000), noise(500)}
				pushed := withHeaders(items("q", "p", "m", payloads...))
				buffered := writer.Push(t, pushed...)
				writer.Kill()

				reader := c.to.StartBroker(t, db, env...)
				post(t, reader, "/api/v1/system/maintenance", `{"enabled":false}`)
				requireNext(t, reader, "q", payloads...)
				harness.Eventually(t, timeout, "the files are deleted", func() bool {
					files, err := filepath.Glob(filepath.Join(dir, "*.buf"))
					return err == nil && len(files) == 0
				})
				stored := reader.PopPartition(t, "q", "p", "consumerGroup=g&subscriptionMode=all&batch=10").Messages
				require.Len(t, stored, len(pushed))
				for i, m := range stored {
					require.Equal(t, []string{"buffered", m.ID}, []string{buffered[i].Status, buffered[i].MessageID})
				}
			})
		}
	})
}
