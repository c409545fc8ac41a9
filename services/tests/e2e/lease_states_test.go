package e2e_test

import (
	"fmt"
	"net/http"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// popObjects returns the messages of a pop with all their members.
func (o operator) popObjects(path string) []object {
	o.t.Helper()
	return readAs[struct{ Messages []object }](o.t, o.b, path+"&wait=true").Messages
}

// requireResponse requires a response without a warning.
func (o operator) requireResponse(path string, body any, status int, part string) {
	o.t.Helper()
	r := o.b.Post(o.t, "/api/v1/"+path, mustJSON(o.t, body))
	require.Equal(o.t, status, r.Status, string(r.Body))
	require.Contains(o.t, string(r.Body), part)
	require.Empty(o.t, r.Header.Get("Queen-Warning"))
}

func TestEveryKindOfPopReportsAttemptsAndSuspects(t *testing.T) {
	t.Parallel()
	for name, path := range map[string]func(queue, query string) string{
		"queue":      harness.PopPath,
		"partitions": func(queue, query string) string { return harness.PopPath(queue, query+"&partitions=9") },
		"partition":  func(queue, query string) string { return harness.PopPartitionPath(queue, "p", query) },
		"labels":     func(queue, query string) string { return "/api/v1/pop?namespace=" + queue + "&" + query },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := newOperator(t, `{}`)
			o.requireResponse("configure", object{"queue": o.queue, "namespace": o.queue, "options": object{"maxDeliveries": 2}}, http.StatusOK, "")
			o.b.PushTogether(t, o.queue, "p", 3)
			pop := func(want string) []object {
				messages, got := o.popObjects(path(o.queue, o.query("concurrent=true"))), []any{}
				for _, m := range messages {
					got = append(got, []any{m["attempt"], m["suspect"]})
					require.Equal(t, name == "labels", m["queue"] == o.queue)
				}
				require.JSONEq(t, want, mustJSON(t, got))
				return messages
			}
			second := pop(`[[null,null],[null,null],[null,null]]`)[1]
			o.requireResponse("leases/isolate", second, http.StatusBadRequest, "several messages")
			second["status"] = "failed"
			o.requireResponse("ack", second, http.StatusOK, `"success":true`)
			pop(`[[1,null],[2,null],[1,null]]`)

			o.b.DB.ExpireLeases(t, o.queue)
			pop(`[[1,true]]`)
			o.b.DB.ExpireLeases(t, o.queue)                                                             // It was not isolated, so this does not count.
			for i, want := range []string{`{"state":"held"}`, `{"mustRunAlone":true,"state":"held"}`} { // The second does not count either.
				suspect := pop(fmt.Sprintf(`[[%d,true]]`, i+1))[0]
				suspect["shared"] = true
				o.requireResponse("leases/isolate", suspect, http.StatusOK, want)
				o.b.DB.ExpireLeases(t, o.queue)
			}
			last := pop(`[[2,true]]`)[0]
			o.requireResponse("leases/isolate", last, http.StatusOK, `{"state":"held"}`)
			last["stopping"], last["shared"] = true, true
			o.requireResponse("leases/isolate", last, http.StatusBadRequest, "excludes shared")
			delete(last, "shared")
			o.requireResponse("leases/isolate", last, http.StatusOK, `{"state":"held"}`)
			o.b.DB.ExpireLeases(t, o.queue) // Nor does one during a stop.
			o.requireResponse("ack", pop(`[[2,true]]`)[0], http.StatusOK, `"success":true`)
		})
	}
}

func TestCheckOfLeases(t *testing.T) {
	t.Parallel()
	o := newOperator(t, `{}`)
	var leases []object
	for _, partition := range []string{"held", "paused", "sought"} {
		o.b.PushTogether(t, o.queue, partition, 1)
		leases = append(leases, o.popObjects(harness.PopPartitionPath(o.queue, partition, o.query("batch=1")))...)
	}
	o.do("paused", "pause", "")
	o.do("sought", "seek", `{"toStart":true}`)
	check := func(leases []object, status int, part string) {
		t.Helper()
		o.requireResponse("leases/check", object{"leases": leases}, status, part)
	}
	check(leases, http.StatusOK, `{"states":["held","paused","ended"]}`)
	o.requireResponse("leases/isolate", leases[1], http.StatusOK, `{"state":"paused"}`)
	o.requireResponse("leases/isolate", leases[2], http.StatusOK, `{"state":"ended"}`)
	check([]object{}, http.StatusOK, `{"states":[]}`)
	check(slices.Repeat(leases[:1], 1000), http.StatusOK, "held")
	check(slices.Repeat(leases[:1], 1001), http.StatusBadRequest, "at most 1000")
	check([]object{{"leaseId": "l", "partitionId": "p"}}, http.StatusBadRequest, "leases[0].partitionId")
	check([]object{{"partitionId": leases[0]["partitionId"]}}, http.StatusBadRequest, "leases[0].leaseId")
	o.requireResponse("leases/check", object{}, http.StatusBadRequest, "missing field `leases`")
	o.b.DB.ExpireLeases(t, o.queue)
	check(leases, http.StatusOK, `{"states":["ended","ended","ended"]}`)
}

func TestUnprocessableInATransactionFollowsOnExhausted(t *testing.T) {
	t.Parallel()
	for onExhausted, want := range map[string]string{"dlq": `"dlq":true`, "halt": `"halted":true`} {
		t.Run(onExhausted, func(t *testing.T) {
			t.Parallel()
			o := newOperator(t, `{"onExhausted":"`+onExhausted+`"}`)
			o.b.PushTogether(t, o.queue, "p", 2)
			m := o.popObjects(harness.PopPath(o.queue, o.query("batch=2")))[0]
			m["type"], m["status"] = "ack", "unprocessable"
			o.requireResponse("transaction", object{"operations": []object{m}}, http.StatusOK, want)
		})
	}
}
