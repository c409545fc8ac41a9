package e2e_test

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// twoTenants is an installation with two brokers and a sweeper. Tenant 0 is the default tenant.
type twoTenants struct {
	*harness.Installation
	ids [2]string
}

// at returns a client of one tenant for one broker.
func (s twoTenants) at(tenant, broker int) *harness.Client {
	return s.Each[broker].WithToken(s.ids[tenant])
}

func TestEqualNamesInTwoTenantsAreIndependent(t *testing.T) {
	t.Parallel()
	s := twoTenants{
		harness.StartSetup(t, harness.Setup{Brokers: 2, Sweepers: 1, Env: append(harness.TenancyByClaim(), "QUEEN_KV_QUOTA_REFRESH_MS=1000")}),
		[2]string{harness.DefaultTenant, uuid.NewString()},
	}
	for name, test := range map[string]func(*testing.T, twoTenants){
		"messages": tenantsHaveOwnMessages, "parked pops": tenantsHaveOwnWakeUps, "keys and timers": tenantsHaveOwnKeysAndTimers,
		"retention": tenantsHaveOwnRetention, "tenancy off": tenantsStayClosedWithTenancyOff, "reserved tenant": noCallerIsTheTenantOfDeletedQueues,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, s)
		})
	}
}

func tenantsHaveOwnMessages(t *testing.T, s twoTenants) {
	const q = "messages"
	for _, want := range []string{"queued", "duplicate"} {
		for i := range s.ids {
			require.Equal(t, want, s.at(i, 0).Push(t, harness.Item{Queue: q, Partition: "p", TransactionID: "same", Payload: i})[0].Status)
		}
	}
	var popped [2]harness.Popped
	for i := range s.ids {
		popped[i] = s.at(i, 0).Pop(t, q, "batch=10")
		require.Equal(t, []string{strconv.Itoa(i)}, popped[i].Payloads())
	}
	require.Zero(t, s.at(0, 1).Extend(t, popped[1].LeaseID, `{"seconds":600}`).Renewed, "a foreign lease that the broker has to search for")
	require.Equal(t, 1, s.at(1, 1).Extend(t, popped[1].LeaseID, `{"seconds":600}`).Renewed)

	// A foreign lease does not satisfy requiredLeases for the tenant's own partition.
	own := popped[0].Acks("completed")[0]
	own.LeaseID = ""
	s.at(0, 0).Reject(t, "ack_rejected", harness.Transaction{Operations: []any{harness.AckOp(own)}, RequiredLeases: []string{popped[1].LeaseID}})

	results := s.at(1, 1).Ack(t, "", popped[0].Acks("dlq")[0], popped[1].Acks("dlq")[0])
	require.Equal(t, []string{"consumer not found", ""}, []string{results[0].ErrorText(), results[1].ErrorText()})
	require.Empty(t, s.at(0, 0).DLQ(t, q, ""))
	s.at(0, 1).AckOK(t, "", popped[0].Acks("dlq")...)
	harness.Eventually(t, 30*time.Second, "the scrape sums queues of one name", func() bool {
		for _, m := range harness.Families(t, s.at(0, 0))["queen_dlq_depth_by_queue"].GetMetric() {
			if len(m.GetLabel()) == 1 && m.GetLabel()[0].GetValue() == q {
				return m.GetGauge().GetValue() == 2
			}
		}
		return false
	})
}

func tenantsHaveOwnWakeUps(t *testing.T, s twoTenants) {
	const q = "parked"
	var done [2]chan harness.Popped
	for i := range s.ids {
		done[i] = make(chan harness.Popped, 1)
		go func() {
			p, _ := s.at(i, 1).TryPop(t.Context(), harness.PopPath(q, "wait=true&timeout=50000&batch=10")) // an error leaves p empty
			done[i] <- p
		}()
	}
	harness.Eventually(t, 30*time.Second, "both pops have looked at their queues", func() bool {
		return harness.Value[int](t, s.DB, `SELECT count(*) FROM queen.queues WHERE name = $1`, q) == 2
	})
	for _, i := range []int{1, 0} {
		s.at(i, 0).PushQueued(t, harness.Item{Queue: q, Payload: i})
		require.Equal(t, []string{strconv.Itoa(i)}, (<-done[i]).Payloads())
	}
}

func tenantsHaveOwnKeysAndTimers(t *testing.T, s twoTenants) {
	const q, path = "timers", "/api/v1/kv/ns/"
	put := func(tenant int, key string) harness.Response {
		return s.at(tenant, 0).Put(t, path+key, fmt.Sprintf(`{"value":%d,"forever":true}`, tenant))
	}
	schedule := func(tenant int) harness.Response {
		return s.at(tenant, 0).Post(t, "/api/v1/timers", scheduleTimer(q, "same", "0", base64.StdEncoding.EncodeToString([]byte(strconv.Itoa(tenant)))))
	}
	for _, a := range []harness.Response{put(1, "k"), schedule(1)} {
		require.Equal(t, http.StatusForbidden, a.Status, a)
		require.Contains(t, string(a.Body), "feature_gated")
	}
	s.DB.Exec(t, `INSERT INTO queen.kv_quota (tenant_id, max_rows) VALUES ($1, 1)`, s.ids[1])
	harness.Eventually(t, 30*time.Second, "the grant is read", func() bool { return put(1, "k").Status == http.StatusOK })
	require.Equal(t, http.StatusOK, put(0, "k").Status, "the default tenant needs no grant")
	require.Equal(t, http.StatusOK, put(0, "more").Status, "the quota is another tenant's")
	require.Contains(t, string(s.at(1, 0).Post(t, "/api/v1/kv", `{"operations":[{"op":"put","ns":"ns","key":"a","value":1,"forever":true},
		{"op":"put","ns":"ns","key":"b","value":1,"forever":true}]}`).Body), "kv_quota_exceeded")
	for i := range s.ids {
		require.EqualValues(t, i, s.at(i, 0).Get(t, path+"k").Object(t)["value"])
		require.Equal(t, http.StatusOK, schedule(i).Status)
	}
	for i := range s.ids {
		require.Equal(t, []string{strconv.Itoa(i)}, s.at(i, 1).Pop(t, q, "wait=true&timeout=50000&batch=10").Payloads())
	}
}

func tenantsHaveOwnRetention(t *testing.T, s twoTenants) {
	const q = "kept.briefly"
	s.at(1, 0).Configure(t, q, `{"namespace":"kept","retentionEnabled":true,"retentionSeconds":600}`)
	for i := range s.ids {
		s.at(i, 0).PushEach(t, q, "p", 2+i)
	}
	pid := s.at(1, 0).Pop(t, q, "autoAck=true").PartitionID
	require.Equal(t, http.StatusCreated, s.at(1, 0).Post(t, tracesPath, fmt.Sprintf(`{"partitionId":%q,"transactionId":"t","data":1}`, pid)).Status)
	backdate(t, s.DB, q, time.Hour)
	harness.StartMaintainer(t, s.DB)
	deleted := func(tenant int) any {
		return s.at(tenant, 0).Get(t, "/api/v1/analytics/retention").Object(t)["totals"].(object)["totalMsgs"]
	}
	harness.Eventually(t, 30*time.Second, "retention has run", func() bool { return deleted(1) == 3.0 })
	harness.Eventually(t, 30*time.Second, "each tenant has its own statistics", func() bool {
		s.at(0, 0).Post(t, "/api/v1/stats/refresh", `{}`)
		total := func(tenant int) any {
			return s.at(tenant, 0).Get(t, "/api/v1/status/queues?queue="+q).Object(t)["queues"].([]any)[0].(object)["messages"].(object)["total"]
		}
		return total(0) == 2.0 && total(1) == 0.0
	})

	// History and traces outlive the partition that told their tenant.
	s.DB.Exec(t, `DELETE FROM queen.log_partitions WHERE id = $1`, pid)
	require.Equal(t, []any{0.0, 3.0}, []any{deleted(0), deleted(1)})
	for i := range s.ids {
		require.Len(t, s.at(i, 0).Get(t, tracesPath+"/"+pid+"/t").Object(t)["traces"], i)
	}
	s.at(1, 0).DeleteQueue(t, q)
	require.Empty(t, s.at(1, 0).Get(t, tracesPath+"/"+pid+"/t").Object(t)["traces"])
	require.Len(t, s.at(0, 0).Pop(t, q, "batch=10").Messages, 2)
}

func tenantsStayClosedWithTenancyOff(t *testing.T, s twoTenants) {
	const q = "closed"
	s.at(1, 0).PushEach(t, q, "p", 1)
	theirs := s.at(1, 0).Pop(t, q, "")
	off := s.Sibling(t, "JWT_ENABLED=false")
	require.Contains(t, off.Log(), "the database has queues of other tenants")
	off.Pop(t, q, "").RequireEmpty(t)
	require.Equal(t, "consumer not found", off.Ack(t, "", theirs.Acks("completed")...)[0].ErrorText())
	require.Zero(t, off.Extend(t, theirs.LeaseID, `{"seconds":600}`).Renewed)
	s.at(1, 0).AckOK(t, "", theirs.Acks("completed")...)
}

func noCallerIsTheTenantOfDeletedQueues(t *testing.T, s twoTenants) {
	reserved := harness.Value[string](t, s.DB, `SELECT queen.deleted_tenant_v1()::text`)
	for _, tenant := range []string{reserved, strings.ToUpper(reserved)} {
		require.Equal(t, http.StatusForbidden, s.WithToken(tenant).Get(t, "/api/v1/resources/queues").Status)
	}
}
