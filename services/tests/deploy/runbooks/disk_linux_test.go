package runbooks_test

import (
	"bufio"
	"crypto/rand"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// smallVolume creates the tablespace small on a tmpfs, and returns its path. A process of the server's user mounts it in
// a namespace of its own, so it needs no privilege and ends with the test.
func smallVolume(t *testing.T, inst *harness.Installation) string {
	t.Helper()
	data, err := os.Stat(inst.Server.DataDir())
	require.NoError(t, err)
	holder := exec.CommandContext(t.Context(), "unshare", "-Urm", "sh", "-ec", "mount -t tmpfs -o size=32m,mode=700 tmpfs /mnt; echo mounted; read end")
	if owner := data.Sys().(*syscall.Stat_t); os.Getuid() == 0 {
		holder.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: owner.Uid, Gid: owner.Gid}}
	}
	holder.Dir = "/"
	_, err = holder.StdinPipe()
	require.NoError(t, err)
	out, err := holder.StdoutPipe()
	require.NoError(t, err)
	var failure strings.Builder
	holder.Stderr = &failure
	if err := holder.Start(); err != nil {
		cannotMount(t, err.Error())
	}
	t.Cleanup(func() { _ = holder.Wait() })
	if !bufio.NewScanner(out).Scan() {
		_ = holder.Wait() // for its error text
		cannotMount(t, failure.String())
	}
	volume := fmt.Sprintf("/proc/%d/root/mnt", holder.Process.Pid)
	inst.DB.Exec(t, "CREATE TABLESPACE small LOCATION '"+volume+"'")
	inst.DB.Exec(t, "GRANT CREATE ON TABLESPACE small TO PUBLIC")
	return volume
}

// cannotMount skips the test. It fails it in the workflow, which allows user namespaces, so that a full disk cannot go
// untested there. .ci/run cannot allow them in a container.
func cannotMount(t *testing.T, cause string) {
	t.Helper()
	end := t.Skip
	if os.Getenv("GITHUB_ACTIONS") != "" {
		end = t.Fatal
	}
	end("needs unshare and user namespaces for a private mount:", cause)
}

// fill leaves no space for Queen's tables until free is called.
func fill(t *testing.T, inst *harness.Installation) (free func()) {
	t.Helper()
	volume := smallVolume(t, inst)
	// One statement for each relation, so that the move cannot deadlock with a service.
	for _, move := range harness.Value[[]string](t, inst.DB, `SELECT array_agg(format('ALTER TABLE %s SET TABLESPACE small', oid::regclass))
		FROM pg_class WHERE relnamespace::regnamespace::text IN ('queen', 'queen_streams') AND relkind IN ('r', 'i')`) {
		inst.DB.Exec(t, move)
	}
	filler := filepath.Join(volume, "filler")
	// The server's user writes it, because the namespace knows no other.
	inst.DB.Exec(t, `COPY (SELECT WHERE FALSE) TO PROGRAM 'head -c 32M /dev/zero > `+filler+` || true'`)
	return func() { inst.DB.Exec(t, `COPY (SELECT WHERE FALSE) TO PROGRAM 'rm `+filler+`'`) }
}

// spread pushes one message to each of n partitions.
func spread(t *testing.T, inst *harness.Installation, queue string, n int) {
	t.Helper()
	items := make([]harness.Item, n)
	for i := range items {
		items[i] = harness.Item{Queue: queue, Partition: fmt.Sprint(i), Payload: i}
	}
	for part := range slices.Chunk(items, 200) {
		inst.PushQueued(t, part...)
	}
}

func segmentsOf(t *testing.T, inst *harness.Installation, queue string) int {
	t.Helper()
	return harness.Value[int](t, inst.DB, `SELECT count(*) FROM queen.log_segments AS s
		JOIN queen.log_partitions AS p ON p.id = s.partition_id JOIN queen.queues AS q ON q.id = p.queue_id WHERE q.name = $1`, queue)
}

func reportsFullDisk(t *testing.T, b *harness.Broker) bool {
	t.Helper()
	return strings.Contains(string(b.Get(t, "/api/v1/findings").Body), `"kind":"disk-full","severity":"error"`)
}

func requireOK(t *testing.T, response harness.Response) {
	t.Helper()
	require.Equal(t, http.StatusOK, response.Status, response)
}

func TestTheRunbookFreesSpaceOnAFullDisk(t *testing.T) {
	t.Parallel()
	inst := harness.StartSetup(t, harness.Setup{Server: true, Brokers: 1, Env: []string{"QUEEN_PUSH_DEADLINE_MS=1000"}})
	inst.Configure(t, "orders", `{"retryLimit":7}`)
	for n := range 100 { // the page of the queue's row is filled
		inst.Configure(t, fmt.Sprint("other-", n), `{}`)
	}
	inst.PushEach(t, "orders", "poison", 1)
	inst.AckOK(t, "g", inst.Pop(t, "orders", "consumerGroup=g&subscriptionMode=all").Acks("dlq")...)
	spread(t, inst, "orders", 300)
	inst.DB.Exec(t, `UPDATE queen.log_segments SET created_at = created_at - interval '2 days';
		UPDATE queen.log_partitions SET oldest_live_at = oldest_live_at - interval '2 days'`)
	inst.DB.Exec(t, `VACUUM queen.log_segments, queen.log_dlq, queen.log_partitions`)
	other := inst.Sibling(t)
	require.False(t, reportsFullDisk(t, other))

	free := fill(t, inst)
	large := make([]int, 50_000)
	for i := range large {
		large[i] = i * i % 1_000_003
	}
	require.Equal(t, "failed", inst.Push(t, harness.Item{Queue: "orders", Partition: "0", Payload: large})[0].Status)
	require.True(t, reportsFullDisk(t, inst.Broker))
	require.True(t, reportsFullDisk(t, other))
	harness.Eventually(t, timeout, "the gauge shows it", func() bool { return other.Metric(t, "queen_db_disk_full") == 1 })

	harness.StartMaintainer(t, inst.DB)
	steps := blocks(t, "disk-full", "sh")
	require.Len(t, steps, 3)
	for _, step := range steps {
		command(t, inst, strings.ReplaceAll(step, "queenctl", harness.Queenctl(t)), "HOME="+t.TempDir(), "QUEEN_SERVER="+inst.URL)
	}
	harness.Eventually(t, timeout, "retention deletes", func() bool { return segmentsOf(t, inst, "orders") == 0 })
	require.Empty(t, inst.DLQ(t, "orders", ""))
	require.Equal(t, 7, harness.Value[int](t, inst.DB, `SELECT retry_limit FROM queen.queues WHERE name = 'orders'`), "the other options stay")

	free()
	require.False(t, reportsFullDisk(t, inst.Broker))
	require.False(t, reportsFullDisk(t, other))
	inst.PushEach(t, "orders", "0", 1)
}

// A result beyond work_mem goes to a temporary file, for which a full disk has no room.
func TestLargeBatchesAreDeliveredWithoutTemporaryFiles(t *testing.T) {
	t.Parallel()
	const messages = 24
	inst := harness.StartSetup(t, harness.Setup{Brokers: 1, Server: true, Settings: map[string]string{"temp_file_limit": "0"}})
	random := make([]byte, 250_000) // incompressible, so that the messages together exceed the default of 4 MB
	for range messages {
		_, _ = rand.Read(random)
		inst.PushQueued(t, harness.Item{Queue: "shop.orders", Partition: "p", Payload: random})
	}
	for _, path := range []string{
		"/queue/shop.orders?consumerGroup=first", "/queue/shop.orders/partition/p?consumerGroup=named", "?namespace=shop&consumerGroup=labelled",
	} {
		harness.Eventually(t, timeout, path+" has delivered all messages", func() bool {
			response := inst.Get(t, "/api/v1/pop"+path+"&autoAck=true")
			require.Less(t, response.Status, http.StatusMultipleChoices, "%s: %s", path, response.Body)
			return strings.Contains(string(response.Body), fmt.Sprintf(`"offset":%d,`, messages-1))
		})
	}
	requireOK(t, inst.Post(t, "/api/v1/fetch", `{"entries":[{"queue":"shop.orders","partition":"p","offset":0,"maxBytes":16000000}]}`))
}

// Pops and receives that arrive together share one call of a procedure. Only small segments take room in its result, so
// the test lowers work_mem instead of sending thousands of them, and makes the calls itself.
func TestSharedCallsNeedNoTemporaryFiles(t *testing.T) {
	t.Parallel()
	const messages = 100
	inst := harness.StartSetup(t, harness.Setup{Brokers: 1, SQS: true, Server: true, Settings: map[string]string{"temp_file_limit": "0"}})
	inst.CallSQS(t, "Action=CreateQueue&QueueName=jobs", http.StatusOK)
	inst.PushEach(t, "orders", "p", 1)
	inst.Pop(t, "orders", "consumerGroup=g&subscriptionMode=all&autoAck=true") // a round serves only cursors that exist
	random := make([]byte, 800)
	for range messages {
		_, _ = rand.Read(random)
		inst.PushQueued(t, harness.Item{Queue: "orders", Partition: "p", Payload: random})
		inst.CallSQS(t, fmt.Sprintf("Action=SendMessage&QueueUrl=%s/000000000000/jobs&MessageBody=%x", inst.SQS, random), http.StatusOK)
	}
	for queue, call := range map[string]string{
		"orders": `log_pop_round_v2(ARRAY[q.tenant_id], ARRAY[q.name], '{g}', '{1}', '{w}', '{f}', '{100}', '{1}', '{1000000}', '{60}', '{t}', '{1}', '{NULL}', '{p}', '{NULL}', '{NULL}')`,
		"jobs":   `sqs_receive_v1(q.tenant_id, q.id, NULL, '-infinity', array_fill(10, '{10}'), array_fill(60, '{10}'), NULL, 1, NULL)`,
	} {
		require.Equal(t, messages, harness.Value[int](t, inst.DB, `SELECT count(r_blob)
			FROM (SELECT *, set_config('work_mem', '64kB', TRUE) FROM queen.queues WHERE name = $1) AS q, queen.`+call, queue), queue)
	}
}

// An old snapshot keeps PostgreSQL from reusing the room of old row versions, so in the end no update fits.
func TestEveryDeletionWorksOnAFullDisk(t *testing.T) {
	t.Parallel()
	for name, oldSnapshot := range map[string]bool{"with room in pages": false, "behind an old snapshot": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			inst := harness.StartSetup(t, harness.Setup{Server: true, Owner: true, Brokers: 1})
			for queue, partitions := range map[string]int{"aged": 300, "evicted": 50, "purged": 300, "small": 3, "large": 1100, "idle": 50} {
				spread(t, inst, queue, partitions)
			}
			inst.Pop(t, "purged", "consumerGroup=g&subscriptionMode=all&partitions=50&batch=50")
			requireOK(t, inst.Post(t, "/api/v1/resources/queues/idle/purge", `{}`))
			requireOK(t, inst.Put(t, "/api/v1/kv/carts/one", `{"value":1,"ttlSeconds":3600}`))
			inst.DB.Exec(t, `SELECT queen.send('small', '1'), queen.send('small', '1', deliver_at => now() + '1 h');
				INSERT INTO queen.message_traces (partition_id, transaction_id, created_at) VALUES (gen_random_uuid(), 't', now() - interval '9 days');
				UPDATE queen.kv SET expires_at = now();
				UPDATE queen.log_txns SET created_at = created_at - interval '1 day';
				UPDATE queen.log_segments SET created_at = created_at - interval '1 day';
				UPDATE queen.log_partitions SET oldest_txn_at = oldest_txn_at - interval '1 day', oldest_live_at = oldest_live_at - interval '1 day';
				UPDATE queen.log_partitions SET created_at = '2020-01-01', last_write_at = '2020-01-01', written_at = '2020-01-01' WHERE oldest_live_at IS NULL;
				TRUNCATE queen.partition_events`)
			inst.DB.Exec(t, `VACUUM FULL queen.log_partitions`) // indexes without spare room
			if oldSnapshot {                                    // an empty index needs a new page, so a deleted queue cannot even be hidden
				inst.DB.Exec(t, `CREATE INDEX no_room ON queen.queues (former_tenant_id) WHERE former_tenant_id IS NOT NULL`)
			}
			free := fill(t, inst)
			if oldSnapshot {
				reader(t, inst)
			}
			count := func(table string) int { return harness.Value[int](t, inst.DB, `SELECT count(*) FROM queen.`+table) }

			requireOK(t, inst.Post(t, "/api/v1/configure", `{"queue":"aged","mode":"merge","options":{"retentionEnabled":true,"retentionSeconds":60}}`))
			requireOK(t, inst.Post(t, "/api/v1/configure", `{"queue":"evicted","mode":"merge","options":{"maxWaitTimeSeconds":60}}`))
			requireOK(t, inst.Post(t, "/api/v1/resources/queues/purged/purge", `{}`))
			require.Zero(t, segmentsOf(t, inst, "purged"))
			inst.DeleteQueue(t, "small")
			require.Zero(t, count("log_staged")+count("log_staged_delayed"))
			inst.DeleteQueue(t, "large")
			require.Zero(t, harness.Sweep(t, inst.DB, nil, "run-once").Code)
			require.Zero(t, count("kv"))

			m := harness.StartMaintainer(t, inst.DB, "QUEEN_TRACE_RETENTION_DAYS=7")
			harness.Eventually(t, 10*timeout, "everything that is due is deleted", func() bool {
				return count("log_segments")+count("log_txns")+count("message_traces") == 0 && count("log_partitions") == 650 && count("queues") == 4
			})
			m.Terminate(t)
			require.NotContains(t, m.Log(), "retention cycle failed")
			if oldSnapshot {
				require.Positive(t, count("log_partitions WHERE log_start = 0"), "some offsets were left behind")
			}

			free()
			inst.Pop(t, "purged", "consumerGroup=late&subscriptionMode=all").RequireEmpty(t)
			ids := inst.PushEach(t, "aged", "7", 1)
			require.Equal(t, ids, inst.PopPartition(t, "aged", "7", "consumerGroup=g&subscriptionMode=all").IDs())
			harness.Eventually(t, timeout, "the partitions are repaired", func() bool {
				inst.DB.Exec(t, `DELETE FROM queen.system_state WHERE key LIKE 'maintenance_clock:%'`)
				require.Zero(t, harness.Maintain(t, inst.DB, nil, "run-once").Code)
				return count("log_partitions WHERE log_start = 0 OR txns_start = 0 OR least(oldest_live_at, oldest_txn_at) < now() - interval '1 hour'") == 0
			})
		})
	}
}

// Earlier generations left no room in the pages of queen.queues.
func TestRetentionIsSwitchedOnOnAFullDiskAfterAnUpgrade(t *testing.T) {
	t.Parallel()
	inst := harness.StartSetup(t, harness.Setup{Server: true, Brokers: 1})
	inst.DB.Exec(t, `ALTER TABLE queen.queues RESET (fillfactor);
		INSERT INTO queen.queues (name) SELECT 'q' || n FROM generate_series(1, 150) AS n;
		DELETE FROM queen.queues WHERE (ctid::text::point)[0] = (SELECT max((ctid::text::point)[0]) FROM queen.queues); -- the last page has room
		DELETE FROM queen.schema_files`)
	inst.DB.Exec(t, `VACUUM FULL queen.queues`)
	harness.Migrate(t, inst.DB)
	fill(t, inst)
	for _, queue := range harness.Value[[]string](t, inst.DB, `SELECT array_agg(name) FROM queen.queues`) {
		requireOK(t, inst.Post(t, "/api/v1/configure", `{"queue":"`+queue+`","mode":"merge","options":{"retentionEnabled":true,"retentionSeconds":60}}`))
	}
}

func TestATenantIsErasedOnAFullDisk(t *testing.T) {
	t.Parallel()
	const tenant = "7b0c6c0e-3f5a-4d53-9a52-0c1f6f1f2a10"
	inst := harness.StartSetup(t, harness.Setup{Server: true, Owner: true, Brokers: 1, Env: harness.TenancyByHeader()})
	leaving, path := inst.WithTenantHeader(tenant), "/api/v1/system/tenants/"+tenant
	for n := range 20 {
		leaving.PushEach(t, "orders", fmt.Sprint(n), 1)
	}
	inst.PushEach(t, "staying", "p", 1)
	inst.DB.Exec(t, `INSERT INTO queen.kv (tenant_id, namespace, key, value, version)
		SELECT $1, 'n', repeat(md5(n::text), 8), '1', 1 FROM generate_series(1, 300) AS n`, tenant)
	inst.DB.Exec(t, `VACUUM queen.suspended_tenants`)
	free := fill(t, inst)

	requireOK(t, inst.Post(t, path+"/suspend", ""))
	// Behind an old snapshot, the erasure's record of its progress soon finds no room.
	reader(t, inst)
	require.Equal(t, "begun", harness.Value[string](t, inst.DB, `SELECT queen.tenant_erase_v1($1)`, tenant))
	for harness.Value[int](t, inst.DB, `SELECT count(*) FROM queen.kv`) > 0 {
		require.Positive(t, harness.Value[int](t, inst.DB, `SELECT queen.tenant_erase_step_v1($1, 2)`, tenant))
	}
	require.Zero(t, segmentsOf(t, inst, "orders"))
	require.Equal(t, 1, segmentsOf(t, inst, "staying"))

	free()
	harness.Eventually(t, timeout, "the erasure ends", func() bool { return inst.Delete(t, path).Status == http.StatusOK })
}
