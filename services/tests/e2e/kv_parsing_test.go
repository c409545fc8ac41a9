package e2e_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// keysAndTimers returns a function that sends a request to the shared broker. In its path and body,
// NAME is replaced by a namespace or queue name unique to the test.
func keysAndTimers(t *testing.T) func(method, path, body string) harness.Response {
	t.Helper()
	b, name := harness.Shared(t), namespace()
	return func(method, path, body string) harness.Response {
		t.Helper()
		return send(t, b, asGo(), method, "/api/v1/"+strings.ReplaceAll(path, "NAME", name), strings.ReplaceAll(body, "NAME", name))
	}
}

func TestKeysAndTimersAreReadInOtherSpellings(t *testing.T) {
	t.Parallel()
	raw := keysAndTimers(t)
	call := func(method, path, body string) object {
		t.Helper()
		a := raw(method, path, body)
		require.Equal(t, []any{http.StatusOK, ""}, []any{a.Status, a.Header.Get("Queen-Warning")}, a)
		return a.Object(t)
	}
	requireApplied(t, call("PUT", "kv/NAME/a", `{"Value":"1","ttl_seconds":"86400","expect":"0"}`), "a", "1")
	call("POST", "kv/", `{"Operations":[{"OP":"Incr","NS":"NAME","Key":"b","delta":"2","forever":"true"}]}`)
	require.Equal(t, 2.0, call("GET", "kv/NAME/b", "")["value"])
	require.Equal(t, "version", call("DELETE", "kv/NAME/b", `{"EXPECT":"999999999"}`)["reason"])

	const once = `{"KV":[{"op":"put_if_absent","ns":"NAME","key":"c","value":1,"ttlSeconds":"86400","Required":"True"}],
		"timers":[{"op":"Schedule","queue":"NAME","timer_key":"t","delay-ms":"3600000","txn":17,"partition":4,"Payload":"e30="}]}`
	require.Equal(t, true, call("POST", "transaction", once)["success"])
	require.Equal(t, "kv_precondition", call("POST", "transaction", once)["reason"])
	require.InDelta(t, 86400, time.Until(requireInstant(t, call("GET", "kv/NAME/c", "")["expiresAt"])).Seconds(), 600)
	require.Equal(t, object{"txn": "17", "partition": "4"}, part(call("GET", "timers/NAME/t", ""), "txn", "partition"))

	page := call("POST", "resources/kv/list/", `{"Namespace":"NAME","limit":"2","keys_only":"true"}`)
	require.Equal(t, "b", page["nextAfter"])
	require.NotContains(t, rowsOf(t, page)[0], "value")
	require.Equal(t, false, call("GET", "kv/NAME/a/", "")["found"], "the slash is part of the key")

	require.Equal(t, 1.0, call("GET", "timers/NAME?Mode=COUNT&Prefix=t", "")["count"])
	call("POST", "timers/", `[{"op":"CANCEL","Queue":"NAME","timer-key":"t"}]`)
	require.Equal(t, object{"status": "absent", "txn": "x"}, part(call("DELETE", "timers/NAME/t?TXN=x", ""), "status", "txn"))
}

func TestMistakesOnKeysAndTimersAreRejected(t *testing.T) {
	t.Parallel()
	call := keysAndTimers(t)
	const (
		key      = `"ns":"NAME","key":"k"`
		timer    = `"queue":"NAME","timerKey":"t"`
		schedule = `"op":"schedule",` + timer + `,"delayMs":3600000,"payload":"e30="`
	)
	call("PUT", "kv/NAME/k", `{"value":"old","forever":true}`)
	call("POST", "timers", `[{`+schedule+`,"txn":"old"}]`)
	for _, c := range [][4]string{
		{"PUT", "kv/NAME/k", `{"value":1,"forever":true,"version":999999}`, `did you mean \"expect\"`},
		{"PUT", "kv/NAME/k", `{"value":1,"ttlSeconds":5,"ttl_seconds":6}`, "given twice with different values"},
		{"PUT", "kv/NAME/k", `{"value":1,"ttlSeconds":"-5"}`, "kv_bad_ttl"},
		{"PUT", "kv/NAME/k", `{"value":1,"forever":true,"Key":"other"}`, "kv_field_in_path"},
		{"DELETE", "kv/NAME/k", `{"version":999999}`, `did you mean \"expect\"`},
		{"DELETE", "kv/NAME/k", `{"value":"other"}`, "the known ones are expect, required"},
		{"DELETE", "kv/NAME/k", `{"expect":""}`, "is empty"},
		{"DELETE", "kv/NAME/k?dryRun=true", ``, "dryRun"},
		{"POST", "kv", `[{"op":"put",` + key + `,"value":1,"forever":true,"version":7}]`, `did you mean \"expect\"`},
		{"POST", "kv", `[{"op":"incr",` + key + `,"delta":1,"forever":true,"version":7}]`, "did you mean"},
		{"POST", "kv", `[{"op":"delete",` + key + `,"ifValue":1}]`, "ifValue"},
		{"POST", "kv", `{"operations":[{"op":"delete",` + key + `}],"dryRun":true}`, "dryRun"},
		{"POST", "kv?dryRun=true", `[{"op":"delete",` + key + `}]`, "dryRun"},
		{"POST", "resources/kv/list", `{"namespace":"NAME","prefx":"a"}`, `did you mean \"prefix\"`},
		{"POST", "transaction", `{"kv":[{"op":"put",` + key + `,"value":1,"forever":true,"require":true}]}`, `did you mean \"required\"`},
		{"POST", "transaction", `{"timers":[{"op":"cancel",` + timer + `,"dryRun":true}]}`, "dryRun"},
		{"POST", "timers", `[{` + schedule + `,"txn":"new","partiton":"p"}]`, `did you mean \"partition\"`},
		{"POST", "timers", `[{` + schedule + `,"txn":"new","Deliver-At":"2030-01-01"}]`, "deliverAt"},
		{"POST", "timers?dryRun=true", `[{"op":"cancel",` + timer + `}]`, "dryRun"},
		{"DELETE", "timers/NAME/t?dryRun=true", ``, "the known ones are txn"},
		{"DELETE", "timers/NAME/t", `{"dryRun":true}`, "dryRun"},
		{"GET", "timers/NAME?limits=1", ``, `did you mean \"limit\"`},
		{"POST", "system/kv-timers", `{"kv":true,"timerFire":true}`, `did you mean \"timersFire\"`},
		{"PUT", "kv/NAME/k", `{"value":1,"forever":true,"colour":1}`, "colour"},
		{"POST", "kv", `[{"op":"get",` + key + `,"expect":1}]`, "expect"},
		{"POST", "kv", `{"operations":[],"colour":1}`, "colour"},
		{"POST", "kv?colour=1", `[]`, "colour"},
		{"POST", "resources/kv/list", `{"namespace":"NAME","colour":1}`, "colour"},
		{"POST", "timers", `[{` + schedule + `,"txn":"new","colour":1}]`, "colour"},
		{"POST", "transaction", `{"timers":[{` + schedule + `,"txn":"new","colour":1}]}`, "colour"},
	} {
		a := call(c[0], c[1], c[2])
		require.Equal(t, http.StatusBadRequest, a.Status, "%v: %s", c, a)
		require.Contains(t, string(a.Body), c[3], c)
	}
	require.Equal(t, "old", call("GET", "kv/NAME/k", "").Object(t)["value"])
	require.Equal(t, "old", call("DELETE", "timers/NAME/t", "").Object(t)["txn"])
}

func TestUnknownParametersOfReadsOfTimersAreReported(t *testing.T) {
	t.Parallel()
	call := keysAndTimers(t)
	for path, name := range map[string]string{
		"timers/NAME?colour=1":   "colour",
		"timers/NAME?prefix=t":   "prefix",
		"timers/NAME?limit=ten":  "limit",
		"timers/NAME/t?colour=1": "colour",
	} {
		a := call("GET", path, "")
		require.Equal(t, http.StatusOK, a.Status, "%s: %s", path, a)
		require.Contains(t, a.Header.Get("Queen-Warning"), `"`+name+`"`, path)
	}
}

func TestKeysAndTimersWithoutTheDatabase(t *testing.T) {
	t.Parallel()
	s := harness.StartSetup(t, harness.Setup{Brokers: 1, Proxy: true, Env: []string{"QUEEN_STMT_TIMEOUT_MS=2000"}})
	s.Proxy.Cut()
	const get, cancel = `[{"op":"get","ns":"n","key":"k"}]`, `[{"op":"cancel","queue":"q","timerKey":"t"}]`
	for _, c := range [][3]string{
		{"GET", "kv/n/k", ""}, {"PUT", "kv/n/k", putNew}, {"DELETE", "kv/n/k", ""}, {"POST", "kv", get},
		{"GET", "resources/kv/namespaces", ""}, {"POST", "resources/kv/list", `{"namespace":"n"}`},
		{"GET", "timers/q", ""}, {"GET", "timers/q?mode=count&prefix=p", ""}, {"GET", "timers/q/t", ""}, {"DELETE", "timers/q/t", ""}, {"POST", "timers", cancel},
		{"POST", "transaction", `{"kv":` + get + `,"timers":` + cancel + `}`}, {"POST", "system/kv-timers", `{"timersFire":false}`},
	} {
		a := send(t, s.Broker, asGo(), c[0], "/api/v1/"+c[1], c[2])
		require.Equal(t, http.StatusServiceUnavailable, a.Status, "%v: %s", c, a)
		require.NotEmpty(t, a.Header.Get("Retry-After"), c)
		require.NotEmpty(t, a.Object(t)["detail"], c)
	}
}
