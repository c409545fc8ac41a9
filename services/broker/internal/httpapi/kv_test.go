package httpapi_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"

	"github.com/queenmq/queen/services/broker/internal/brokertest"
	"github.com/queenmq/queen/services/broker/internal/brokertest/calls"
	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/broker/internal/features/kv"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/testing/logtest"
	"github.com/queenmq/queen/services/internal/testing/pgtest"
)

// keysBundle is an API with the real key service and its own database.
type keysBundle struct {
	*bundle
	quotas *limits.Quotas
}

// failing is a store that counts its calls and fails them with err if that is set.
type failing struct {
	kv.Store
	err   error
	calls int
}

func (f *failing) KVApply(ctx context.Context, tenant uuid.UUID, ops json.RawMessage) (json.RawMessage, error) {
	f.calls++
	if f.err != nil {
		return nil, f.err
	}
	return f.Store.KVApply(ctx, tenant, ops)
}

func (f *failing) KVNamespaces(ctx context.Context, tenant sqlcall.Scope) (json.RawMessage, error) {
	if f.err != nil {
		return nil, f.err
	}
	return f.Store.KVNamespaces(ctx, tenant)
}

func setupKeys(t testing.TB, cfg limits.QuotaConfig) (*keysBundle, *failing) {
	t.Helper()
	b := &keysBundle{}
	db := calls.New(pgtest.New(t))
	b.quotas = brokertest.Quotas(cfg, db, logtest.New(t))
	require.NoError(t, b.quotas.Start(t.Context()))
	faults := &failing{Store: db}
	keys := kv.New(brokertest.Defaults(config.KV{}), 32, kv.Deps{Store: faults, Gate: b.quotas, Meter: noop.Meter{}})
	b.bundle = setup(t, func(d *parts) {
		d.kv.Keys, d.adminRoutes.Switches, d.admin.Switches = keys, b.quotas, b.quotas
	})
	return b, faults
}

// rejected requires an error response with the given status, code and reason.
func (b *keysBundle) rejected(method, path, body string, status int, code, reason string) {
	b.t.Helper()
	got := b.members(method, path, body, status)
	require.Equal(b.t, code, got["error"], "%s %s: %v", method, path, got)
	if reason == "" {
		require.NotContains(b.t, got, "reason")
		return
	}
	require.Equal(b.t, reason, got["reason"], "%s %s: %v", method, path, got)
}

const batch = "/api/v1/kv"

func TestEmptyBatchSkipsTheDatabase(t *testing.T) {
	t.Parallel()
	b, faults := setupKeys(t, limits.QuotaConfig{})
	b.want("POST", batch, `[]`, 200, `{"results":[]}`)
	b.want("POST", batch, ` {"operations":[]} `, 200, `{"results":[]}`)
	require.Zero(t, faults.calls)
}

func TestSingleKeyRoutes(t *testing.T) {
	t.Parallel()
	b, _ := setupKeys(t, limits.QuotaConfig{})
	const path = "/api/v1/kv/n1/orders/2024%2Fa%20b"
	put := b.members("PUT", path, `{"value":{"a":[1]},"ttlSeconds":60}`, 200)
	require.Equal(t, "put", put["op"])
	require.Equal(t, "orders/2024/a b", put["key"])
	require.Equal(t, true, put["applied"])
	version := fmt.Sprintf(`"%.0f"`, put["version"])

	for _, same := range []string{path, "/api/v1/kv/n1/orders%2F2024%2Fa%20b", "/api/v1/kv/%6e1/orders/2024/a%20b"} {
		res, got := b.call("GET", same, "")
		require.Equal(t, 200, res.StatusCode, got)
		require.Contains(t, got, `"found": true`)
		require.Equal(t, version, res.Header.Get("ETag"))
	}
	head, body := b.call("HEAD", path, "")
	require.Equal(t, 200, head.StatusCode)
	require.Empty(t, body)
	require.Equal(t, version, head.Header.Get("ETag"))
	require.Contains(t, mustBody(b, "POST", batch, `[{"op":"get","ns":"n1","key":"orders/2024/a b"}]`), `"found": true`, "a batch names the same row")

	lost := b.members("PUT", path, `{"value":1,"forever":true,"expect":0}`, 200)
	require.Equal(t, false, lost["applied"])
	require.Equal(t, "exists", lost["reason"])
	for _, nothing := range []string{`{"expect":0}`, "", "null", "{}"} {
		gone := b.members("DELETE", path, nothing, 200)
		require.Equal(t, nothing == "", gone["applied"], nothing)
	}
	res, got := b.call("GET", path, "")
	require.Contains(t, got, `"found": false`)
	require.Empty(t, res.Header.Get("ETag"), "a miss has no version")
	twice := b.members("GET", "/api/v1/kv/n1/a%252Fb", "", 200)
	require.Equal(t, "a%2Fb", twice["key"], "names are decoded once")
}

func mustBody(b *keysBundle, method, path, body string) string {
	b.t.Helper()
	res, got := b.call(method, path, body)
	require.Equal(b.t, 200, res.StatusCode, got)
	return got
}

func TestFailedRequiredWriteReturns200(t *testing.T) {
	t.Parallel()
	b, _ := setupKeys(t, limits.QuotaConfig{})
	first := b.members("PUT", "/api/v1/kv/n/k", `{"value":"old","forever":true}`, 200)
	want := fmt.Sprintf(`{"ok":false,"reason":"kv_precondition","failedIndex":%%d,"kvReason":"exists","version":%.0f,"value":"old"}`, first["version"])
	b.want("PUT", "/api/v1/kv/n/k", `{"value":1,"forever":true,"expect":0,"required":true}`, 200, fmt.Sprintf(want, 0))
	b.want("POST", batch, `[{"op":"put","ns":"n","key":"a","value":1,"forever":true},
		{"op":"putIfAbsent","ns":"n","key":"k","value":1,"forever":true,"required":true}]`, 200, fmt.Sprintf(want, 1))
	require.Contains(t, mustBody(b, "GET", "/api/v1/kv/n/a", ""), `"found": false`, "nothing of the call is left")

	b.members("PUT", "/api/v1/kv/n/long", `{"value":"`+strings.Repeat("v", 5000)+`","forever":true}`, 200)
	b.want("DELETE", "/api/v1/kv/n/long", `{"expect":0,"required":true}`, 200, `{"ok":false,"reason":"kv_precondition"}`)
}

func TestMalformedKeyRequestsAreRejected(t *testing.T) {
	t.Parallel()
	b, _ := setupKeys(t, limits.QuotaConfig{})
	const one, bad = "/api/v1/kv/n/k", "kv_bad_request"
	for _, tc := range []struct{ method, path, body, reason string }{
		{"POST", batch, ``, "kv_bad_body"},
		{"POST", batch, `{`, "kv_bad_body"},
		{"POST", batch, `{}`, "kv_bad_body"},
		{"POST", batch, `{"operations":{}}`, "kv_bad_body"},
		{"POST", batch, `7`, "kv_bad_body"},
		{"POST", batch, `[] x`, "kv_bad_body"},
		{"POST", batch, `[7]`, "kv_bad_request"},
		{"POST", batch, `[{"op":"fly"}]`, "kv_unknown_op"},
		{"POST", batch, `[{"op":"get","ns":"N","key":"k"}]`, "kv_bad_namespace"},
		{"POST", batch, `[{"op":"get","ns":"n","key":""}]`, "kv_bad_key"},
		{"POST", batch, `[{"op":"get","ns":"n","key":"\u0000"}]`, "kv_bad_request"},
		{"POST", batch, `[{"op":"get","ns":"n","key":"k","tenantId":"x"}]`, "kv_tenant_not_an_input"},
		{"POST", batch, `[{"op":"put","ns":"n","key":"k","value":1}]`, "kv_expiry_not_specified"},
		{"POST", batch, `[{"op":"put","ns":"n","key":"k","value":1,"ttlSeconds":"1s"}]`, "kv_bad_ttl"},
		{"POST", batch, `[{"op":"delete","ns":"n","key":"k","required":1}]`, "kv_bad_request"},
		{"POST", batch, `[{"op":"getMany","ns":"n","keys":["k"` + strings.Repeat(`,"k"`, 1024) + `]}]`, "kv_too_many_keys"},
		{"POST", batch, `[{"op":"put","ns":"n","key":"k","value":"\ud800","forever":true}]`, "kv_bad_request"},
		{"GET", one + "?x=1", ``, "kv_no_query_string"},
		{"PUT", one + "?x=1", `{"value":1,"forever":true}`, "kv_no_query_string"},
		{"DELETE", one + "?x", ``, "kv_no_query_string"},
		{"GET", "/api/v1/resources/kv/namespaces?x=1", ``, "kv_no_query_string"},
		{"POST", "/api/v1/resources/kv/list?x=1", `{"namespace":"n"}`, "kv_no_query_string"},
		{"PUT", one, `{"value":1,"forever":true,"op":"put"}`, "kv_field_in_path"},
		{"PUT", one, `{"value":1,"forever":true,"ns":"n"}`, "kv_field_in_path"},
		{"PUT", one, `{"value":1,"forever":true,"namespace":"n"}`, "kv_field_in_path"},
		{"DELETE", one, `{"key":"k"}`, "kv_field_in_path"},
		{"PUT", one, ``, "kv_bad_body"},
		{"PUT", one, `[]`, "kv_bad_body"},
		{"PUT", one, `null`, "kv_bad_body"},
		{"PUT", one, `{"value":1,"value":2,"forever":true}`, "kv_bad_body"},
		{"PUT", one, `{"forever":true}`, "kv_bad_request"},
		{"DELETE", one, `7`, "kv_bad_body"},
		{"DELETE", one, `null null`, "kv_bad_body"},
		{"DELETE", one, ` {"expect":null} `, "kv_bad_expect"},
		{"GET", "/api/v1/kv/N/k", ``, "kv_bad_namespace"},
		{"GET", "/api/v1/kv/n/", ``, "kv_bad_key"},
		{"GET", "/api/v1/kv/n/%ff", ``, "kv_bad_key"},
		{"GET", "/api/v1/kv/%ff/k", ``, "kv_bad_namespace"},
		{"GET", "/api/v1/kv/n/%00", ``, "kv_bad_request"},
		{"POST", "/api/v1/resources/kv/list", `{"namespace":"N"}`, "kv_bad_namespace"},
		{"POST", "/api/v1/resources/kv/list", `{}`, "kv_bad_namespace"},
		{"POST", "/api/v1/resources/kv/list", `{"namespace":7}`, "kv_bad_body"},
		{"POST", "/api/v1/resources/kv/list", `{"namespace":"n","limit":1.5}`, "kv_bad_body"},
		{"POST", "/api/v1/resources/kv/list", `{"namespace":"n","prefix":"\u0000"}`, "kv_bad_body"},
	} {
		b.rejected(tc.method, tc.path, tc.body, http.StatusBadRequest, bad, tc.reason)
	}
	long := strings.Repeat("k", 513)
	b.rejected("GET", "/api/v1/kv/n/"+long, "", 413, "payload_too_large", "kv_key_too_large")
	b.rejected("PUT", one, `{"value":"`+strings.Repeat("v", 65535)+`","forever":true}`, 413, "payload_too_large", "kv_value_too_large")
	b.rejected("POST", batch, strings.Repeat(" ", 1<<20)+"[]", 413, "payload_too_large", "kv_body_too_large")
	b.want("GET", "/api/v1/kv", "", http.StatusMethodNotAllowed, `{"error":"method not allowed"}`)
	b.want("GET", "/api/v1/kv/n", "", http.StatusNotFound, `{"error":"Not Found","code":"no_such_route"}`)
}

func TestConsoleReadsKeys(t *testing.T) {
	t.Parallel()
	b, _ := setupKeys(t, limits.QuotaConfig{})
	b.want("GET", "/api/v1/resources/kv/namespaces", "", 200, `{"namespaces":[]}`)
	for i := range 3 {
		b.members("PUT", fmt.Sprintf("/api/v1/kv/n1/k%d", i), fmt.Sprintf(`{"value":%d,"forever":true}`, i), 200)
	}
	got := b.members("GET", "/api/v1/resources/kv/namespaces", "", 200)
	require.Equal(t, []any{map[string]any{"namespace": "n1", "keys": 3.0}}, got["namespaces"])
	page := b.members("POST", "/api/v1/resources/kv/list", `{"namespace":"n1","prefix":"k","after":"k0","limit":1,"keysOnly":true,"includeExpired":null}`, 200)
	require.Equal(t, true, page["truncated"])
	require.Equal(t, "k1", page["nextAfter"])
	require.Len(t, page["rows"], 1)
	page = b.members("POST", "/api/v1/resources/kv/list", `{"namespace":"unknown"}`, 200)
	require.Empty(t, page["rows"])
}

func TestSwitchDisablesAndEnablesKeys(t *testing.T) {
	t.Parallel()
	b, faults := setupKeys(t, limits.QuotaConfig{})
	const path = "/api/v1/system/kv-timers"
	got := b.members("GET", path, "", 200)
	for _, name := range []string{"kvEnabled", "timersScheduleEnabled", "timersFireEnabled"} {
		require.Equal(t, true, got[name], name)
	}
	for _, name := range []string{"quotaTenants", "quotaAgeMs", "quotaHot"} {
		require.IsType(t, 0.0, got[name], name)
	}
	got = b.members("POST", path, `{"kv":false}`, 200)
	require.Equal(t, true, got["mirrored"])
	require.Equal(t, false, got["kvEnabled"])
	require.Equal(t, true, got["timersFireEnabled"])
	require.Len(t, b.changed, 1, "the change is announced")
	got = b.members("GET", path, "", 200)
	require.Equal(t, false, got["kvEnabled"], "the mode is stored")
	require.NotContains(t, got, "mirrored")
	for _, route := range [][3]string{
		{"POST", batch, `[]`}, {"POST", batch, `[{"op":"get","ns":"n","key":"k"}]`}, {"GET", "/api/v1/kv/n/k", ""}, {"PUT", "/api/v1/kv/n/k", `{"value":1}`},
		{"DELETE", "/api/v1/kv/n/k", ""}, {"GET", "/api/v1/resources/kv/namespaces", ""}, {"POST", "/api/v1/resources/kv/list", `{"namespace":"n"}`},
	} {
		b.rejected(route[0], route[1], route[2], 503, "kv_disabled", "")
		res, _ := b.call(route[0], route[1], route[2])
		require.Equal(t, "5", res.Header.Get("Retry-After"))
	}
	require.Zero(t, faults.calls)
	require.NotContains(t, b.log.String(), "request failed", "a disabled feature is not an error")
	b.rejected("POST", batch, `7`, 400, "kv_bad_request", "kv_bad_body")
	got = b.members("POST", path, `{"kv":true,"timersFire":false}`, 200)
	require.Equal(t, true, got["kvEnabled"])
	require.Equal(t, false, got["timersFireEnabled"])
	require.Contains(t, mustBody(b, "GET", "/api/v1/kv/n/k", ""), `"found": false`)
	for _, bad := range []string{``, `{}`, `[]`, `{"kv":1}`, `{"kv":null}`, `{"other":true}`, `{"kv":true,"kv":false}`} {
		b.members("POST", path, bad, 400)
	}
	require.Len(t, b.changed, 2)
}

func TestRejectedTenantsGetTheirStatus(t *testing.T) {
	t.Parallel()
	b, _ := setupKeys(t, limits.QuotaConfig{RequireGrant: true})
	b.rejected("GET", "/api/v1/kv/n/k", "", 403, "feature_gated", "")
	limited, faults := setupKeys(t, limits.QuotaConfig{WriteRate: 1, WriteBurst: 1})
	put := `[{"op":"put","ns":"n","key":"k","value":1,"forever":true}]`
	var puts []string
	for i := range 60 { // use up a minute of the rate, so that the limit still applies on a slow machine
		puts = append(puts, fmt.Sprintf(`{"op":"put","ns":"n","key":"k%d","value":1,"forever":true}`, i))
	}
	limited.members("POST", batch, "["+strings.Join(puts, ",")+"]", 200)
	limited.rejected("POST", batch, put, 429, "rate_limited", "")
	res, _ := limited.call("POST", batch, put)
	require.Regexp(t, `^([345]\d|60)$`, res.Header.Get("Retry-After"))
	require.Equal(t, 1, faults.calls, "a rejected call uses no connection")
	limited.members("GET", "/api/v1/kv/n/k", "", 200)
}

func TestKeyDatabaseErrorStatuses(t *testing.T) {
	t.Parallel()
	b, faults := setupKeys(t, limits.QuotaConfig{})
	raised := func(code, message string) error {
		return fmt.Errorf("key/value operations: %w", &pgconn.PgError{Severity: "ERROR", Code: code, Message: message})
	}
	for _, tc := range []struct {
		err          error
		status       int
		code, reason string
	}{
		{fmt.Errorf("apply: %w: %w", pgdb.ErrExhausted, context.DeadlineExceeded), 503, "kv_unavailable", "kv_pool_exhausted"},
		{fmt.Errorf("apply: %w: refused", pgdb.ErrPool), 503, "kv_unavailable", "connection"},
		{fmt.Errorf("apply: %w", context.DeadlineExceeded), 503, "kv_unavailable", "kv_timeout"},
		{fmt.Errorf("apply: %w", io.ErrUnexpectedEOF), 503, "kv_unavailable", "connection"},
		{raised("57014", "canceling statement due to statement timeout"), 503, "kv_unavailable", "kv_timeout"},
		{raised("40001", "could not serialize access"), 503, "kv_unavailable", "could not serialize access"},
		{raised("40P01", "deadlock detected"), 503, "kv_unavailable", "deadlock detected"},
		{raised("08006", "connection failure"), 503, "kv_unavailable", "connection failure"},
		{raised("53300", "too many connections"), 503, "kv_unavailable", "too many connections"},
		{raised("57P01", "terminating connection"), 503, "kv_unavailable", "terminating connection"},
		{raised("58030", "io error"), 503, "kv_unavailable", "io error"},
		{raised("42883", "no such function"), 500, "kv_misconfigured", ""},
		{raised("XX000", "something else"), 500, "kv_error", ""},
		{raised("23505", "a constraint"), 500, "kv_error", ""},
	} {
		faults.err = tc.err
		for _, route := range [][3]string{
			{"POST", batch, `[{"op":"get","ns":"n","key":"k"}]`}, {"GET", "/api/v1/kv/n/k", ""}, {"GET", "/api/v1/resources/kv/namespaces", ""},
		} {
			b.rejected(route[0], route[1], route[2], tc.status, tc.code, tc.reason)
			res, _ := b.call(route[0], route[1], route[2])
			require.Equal(t, tc.status == 503, res.Header.Get("Retry-After") == "1", tc.err)
		}
	}
	require.Contains(t, b.log.String(), "something else", "server errors are logged")
}

func TestUnreadableKeyResultsAreServerErrors(t *testing.T) {
	t.Parallel()
	for response, reason := range map[string]string{"": "kv_result_missing", "null": "kv_result_missing", `{"a":1}`: "kv_result_unreadable"} {
		keys := kv.New(brokertest.Defaults(config.KV{}), 32, kv.Deps{Store: fixed(response), Gate: openGate{}, Meter: noop.Meter{}})
		b := &keysBundle{bundle: setup(t, func(d *parts) { d.kv.Keys = keys })}
		b.rejected("GET", "/api/v1/kv/n/k", "", 500, "kv_error", reason)
	}
}

// fixed is a store that always returns the same result.
type fixed string

func (f fixed) KVApply(context.Context, uuid.UUID, json.RawMessage) (json.RawMessage, error) {
	return json.RawMessage(f), nil
}
func (f fixed) KVTogether(context.Context, uuid.UUID, json.RawMessage) (json.RawMessage, error) {
	return json.RawMessage(f), nil
}
func (f fixed) KVList(context.Context, uuid.UUID, kv.Page) (json.RawMessage, error) {
	return json.RawMessage(f), nil
}
func (f fixed) KVNamespaces(context.Context, sqlcall.Scope) (json.RawMessage, error) {
	return json.RawMessage(f), nil
}

// openGate allows every request.
type openGate struct{}

func (openGate) KV(uuid.UUID, limits.KVDemand) (*limits.Charge, error) { return nil, nil } //nolint:nilnil // nothing is charged
func (openGate) KVPoolRejected(bool, bool)                             {}
