package e2e_test

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

const putNew = `{"value":"new","forever":true}`

// conditionalKey is one key on the shared broker.
type conditionalKey struct {
	*harness.Broker
	path string
	tag  string // the version it was created with, without quotes
}

// newConditionalKey creates a key that is "live", "expired" or "absent", with the value "old".
func newConditionalKey(t *testing.T, state string) conditionalKey {
	t.Helper()
	ns := namespace()
	k := conditionalKey{Broker: harness.Shared(t), path: kvPath + "/" + ns + "/k", tag: "1"}
	if state != "absent" {
		k.tag = harness.Value[string](t, k.DB, `INSERT INTO queen.kv (tenant_id, namespace, key, value, version, expires_at)
			VALUES ($3, $1, 'k', '"old"', nextval('queen.kv_version_seq'), CASE WHEN $2 THEN now() - interval '1 second' END)
			RETURNING version::text`, ns, state == "expired", harness.Tenant())
	}
	return k
}

// call sends a request in whose body and headers TAG stands for the key's version.
func (k conditionalKey) call(t *testing.T, method, body string, header ...string) harness.Response {
	t.Helper()
	sent := asGo()
	for _, h := range header {
		sent = append(sent, strings.ReplaceAll(h, "TAG", k.tag))
	}
	return send(t, k.Broker, sent, method, k.path, strings.ReplaceAll(body, "TAG", k.tag))
}

func (k conditionalKey) value(t *testing.T) any {
	t.Helper()
	return k.Get(t, k.path).Object(t)["value"]
}

func TestKVConditionalHeaders(t *testing.T) {
	t.Parallel()
	const match, noneMatch = "If-Match", "If-None-Match"
	for _, c := range []struct {
		state  string
		header []string
		read   int    // status of GET and HEAD
		reason string // reason in a write's 412 response, or "" if the write succeeds
	}{
		{"live", []string{match, `"TAG"`}, 200, ""},
		{"live", []string{match, `*`}, 200, ""},
		{"live", []string{match, `"a,b" , W/"1",,"TAG"`}, 200, ""},
		{"live", []string{match, `"999999999"`}, 412, "version"},
		{"live", []string{match, `W/"TAG"`}, 412, "version"},
		{"live", []string{match, `"0TAG", "*"`}, 412, "version"},
		{"live", []string{noneMatch, `*`}, 304, "exists"},
		{"live", []string{noneMatch, `"x", W/"TAG"`}, 304, "exists"},
		{"live", []string{noneMatch, `"999999999"`}, 200, ""},
		{"live", []string{match, `*`, noneMatch, `"TAG"`}, 304, "exists"},
		{"live", []string{match, `"TAG"`, noneMatch, `*`}, 304, "exists"},
		{"live", []string{match, `"x"`, noneMatch, `"TAG"`}, 412, "version"},
		{"absent", []string{match, `*`}, 412, "absent"},
		{"absent", []string{match, `"0"`}, 412, "absent"},
		{"absent", []string{noneMatch, `*`}, 200, ""},
		{"absent", []string{noneMatch, `"0"`}, 200, ""},
		{"expired", []string{match, `"TAG"`}, 412, "absent"},
		{"expired", []string{noneMatch, `*`}, 200, ""},
		{"expired", []string{noneMatch, `"TAG"`}, 200, ""},
	} {
		t.Run(c.state+" "+strings.Join(c.header, " "), func(t *testing.T) {
			t.Parallel()
			k := newConditionalKey(t, c.state)
			var old any
			tag := ""
			if c.state == "live" {
				old, tag = "old", `"`+k.tag+`"`
			}
			for _, method := range []string{http.MethodGet, http.MethodHead} {
				a := k.call(t, method, "", c.header...)
				require.Equal(t, []any{c.read, tag}, []any{a.Status, a.Header.Get("ETag")}, a)
			}
			if c.reason != "" {
				for method, body := range map[string]string{http.MethodPut: `{"value":1,"forever":true,"required":true}`, http.MethodDelete: ""} {
					a := k.call(t, method, body, c.header...)
					requireRejection(t, a, http.StatusPreconditionFailed, "kv_precondition_failed", c.reason)
					require.Equal(t, tag, a.Header.Get("ETag"))
				}
				require.Equal(t, old, k.value(t))
				return
			}
			requireApplied(t, k.call(t, http.MethodPut, putNew, c.header...).Object(t), "k", "new")
			k = newConditionalKey(t, c.state)
			require.Equal(t, c.state == "live", k.call(t, http.MethodDelete, "", c.header...).Object(t)["applied"])
			require.Nil(t, k.value(t))
		})
	}
}

func TestKVConditionsThatCannotBeHonouredAreRejected(t *testing.T) {
	t.Parallel()
	k := newConditionalKey(t, "live")
	for _, malformed := range []string{`TAG`, `"TAG`, `"TAG" "2"`, `*, "TAG"`, `w/"TAG"`, `"T G"`, ``, `,`} {
		for _, header := range []string{"If-Match", "If-None-Match"} {
			requireRejection(t, k.call(t, http.MethodDelete, "", header, malformed), 400, "kv_bad_request", "kv_bad_condition")
		}
	}
	for _, c := range [][3]string{
		{"If-Match", `"TAG"`, "999999999"}, {"If-Match", `*`, "0"}, {"If-None-Match", `*`, "TAG"}, {"If-None-Match", `"TAG"`, "TAG.0"},
		{"If-Unmodified-Since", "Sat, 01 Jan 2000 00:00:00 GMT", "TAG"},
	} {
		a := k.call(t, http.MethodPut, `{"value":1,"forever":true,"expect":`+c[2]+`}`, c[0], c[1])
		requireRejection(t, a, 400, "kv_bad_request", "kv_bad_condition")
	}
	for _, route := range [][3]string{
		{"POST", kvPath, `[]`}, {"POST", "/api/v1/timers", `[]`}, {"DELETE", "/api/v1/timers/q/k", ""}, {"POST", "/api/v1/system/kv-timers", `{"kv":true}`},
		{"POST", "/api/v1/transaction", `{"kv":[{"op":"get","ns":"n","key":"k"}]}`},
	} {
		a := send(t, k.Broker, append(asGo(), "If-Match", "*"), route[0], route[1], route[2])
		require.Equal(t, 400, a.Status, a)
		require.Contains(t, string(a.Body), "If-Match is not supported")
	}
	require.Equal(t, "old", k.value(t))
	listing := send(t, k.Broker, append(asGo(), "If-Match", "*"), "GET", "/api/v1/timers/q", "")
	require.Contains(t, listing.Header.Get("Queen-Warning"), "If-Match is not supported")

	lost := k.call(t, http.MethodPut, `{"value":1,"forever":true,"expect":999999999}`, "If-Match", "*").Object(t)
	require.Equal(t, "version", lost["reason"], "the header holds, and expect still counts")
	requireApplied(t, k.call(t, http.MethodPut, `{"value":1,"forever":true,"expect":TAG}`, "If-Match", `"TAG"`).Object(t), "k", 1.0)
}

func TestKVConditionalWritesAreAtomic(t *testing.T) {
	t.Parallel()
	const writers = 8
	for _, c := range []struct {
		state, header, value string
		winners              int
	}{
		{"live", "If-Match", `"TAG"`, 1}, {"absent", "If-None-Match", `*`, 1}, {"expired", "If-None-Match", `*`, 1},
		{"live", "If-Match", `*`, writers}, {"absent", "If-None-Match", `"x"`, writers},
	} {
		k := newConditionalKey(t, c.state)
		responses, errs := make([]harness.Response, writers), make([]error, writers)
		var wg sync.WaitGroup
		for i := range writers {
			wg.Go(func() {
				responses[i], errs[i] = k.Call(t.Context(), http.MethodPut, k.path, []byte(putNew), c.header, strings.ReplaceAll(c.value, "TAG", k.tag))
			})
		}
		wg.Wait()
		winners := 0
		for i, a := range responses {
			require.NoError(t, errs[i])
			if a.Status != http.StatusPreconditionFailed {
				requireApplied(t, a.Object(t), "k", "new")
				winners++
			}
		}
		require.Equal(t, c.winners, winners, c)
	}
}

func TestKVValueLimitCountsCompactJSON(t *testing.T) {
	t.Parallel()
	b, ns := harness.Shared(t), namespace()
	// Each function builds a value of 65,536 compact bytes, plus one byte for each digit in extra.
	for name, value := range map[string]func(extra string) string{
		"indented": func(extra string) string { return "[\n  10" + extra + strings.Repeat(",\n  1", 32766) + "\n]" },
		"escapes":  func(extra string) string { return `"` + extra + strings.Repeat(`\u00e9`, 32767) + `"` },
	} {
		for _, extra := range []string{"", "1"} {
			members := `"forever":true,"value":` + value(extra)
			ops := fmt.Sprintf(`[{"op":"put","ns":%q,"key":"a",%s},{"op":"put","ns":%[1]q,"key":"b",%[2]s}]`, ns, members)
			one := send(t, b, asGo(), http.MethodPut, kvPath+"/"+ns+"/k", "{"+members+"}")
			batch, txn := b.Post(t, kvPath, ops), b.Post(t, "/api/v1/transaction", `{"kv":`+ops+`}`)
			if extra == "" {
				require.Equal(t, []int{200, 200}, []int{one.Status, batch.Status}, name)
				require.Contains(t, string(txn.Body[:100]), `"success":true`, name)
				continue
			}
			requireRejection(t, one, 413, "payload_too_large", "kv_value_too_large")
			requireRejection(t, batch, 413, "payload_too_large", "kv_value_too_large")
			require.Equal(t, "payload_too_large", txn.Object(t)["reason"], name)
		}
	}
	for _, huge := range []string{"1e100000", "1e-100000", "1e99999999999999999999"} {
		a := send(t, b, asGo(), http.MethodPut, kvPath+"/"+ns+"/k", `{"forever":true,"value":`+huge+`}`)
		requireRejection(t, a, 413, "payload_too_large", "kv_value_too_large")
	}
}
