package e2e_test

import (
	cryptorand "crypto/rand"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

const kvPath = "/api/v1/kv"

// object is a JSON object.
type object = map[string]any

// namespace returns a unique namespace.
func namespace() string { return "ns-" + strings.ToLower(cryptorand.Text()) }

// surface is one of the ways in which clients send key operations.
type surface struct {
	name   string
	header []string
	// With path set, a single get, put or delete uses the single-key route, as the Go client does.
	// escape encodes the key for that path.
	path   bool
	escape func(string) string
	// bare sends a batch as a plain array, without the envelope.
	bare bool
}

func rawSlashes(key string) string {
	return strings.ReplaceAll(url.PathEscape(key), "%2F", "/")
}

func surfaces() []surface {
	return []surface{
		{name: "JavaScript", header: asJS()},
		{name: "Go", header: asGo(), path: true, escape: rawSlashes},
		{name: "escaped path", header: asGo(), path: true, escape: url.PathEscape},
		{name: "bare array", header: asJS(), bare: true},
	}
}

// eachSurface runs a test on the shared broker once for every surface.
func eachSurface(t *testing.T, test func(t *testing.T, k *keyspace)) {
	t.Helper()
	t.Parallel()
	for _, s := range surfaces() {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			test(t, &keyspace{Broker: harness.Shared(t), surface: s, ns: namespace()})
		})
	}
}

// keyspace is a namespace on the shared broker, accessed through one surface.
type keyspace struct {
	*harness.Broker
	surface
	ns string
}

// send sends the operations as one batch and returns the raw response.
func (k *keyspace) send(t *testing.T, ops ...object) harness.Response {
	t.Helper()
	for _, op := range ops {
		op["ns"] = k.ns
	}
	body := mustJSON(t, object{"operations": ops})
	if k.bare {
		body = mustJSON(t, ops)
	}
	return send(t, k.Broker, k.header, http.MethodPost, kvPath, body)
}

// batch requires a result for every operation, in order.
func (k *keyspace) batch(t *testing.T, ops ...object) []object {
	t.Helper()
	a := k.send(t, ops...)
	require.Equal(t, http.StatusOK, a.Status, a)
	var response struct {
		Results []object `json:"results"`
	}
	a.Into(t, &response)
	require.Len(t, response.Results, len(ops), a)
	for i, r := range response.Results {
		require.InDelta(t, i, r["index"], 0, a)
		require.Equal(t, ops[i]["op"], r["op"], a)
	}
	return response.Results
}

// do sends one operation the way the client does, and returns its result.
func (k *keyspace) do(t *testing.T, op object) object {
	t.Helper()
	method := map[any]string{"get": http.MethodGet, "put": http.MethodPut, "delete": http.MethodDelete}[op["op"]]
	if !k.path || method == "" {
		return k.batch(t, op)[0]
	}
	key, body := op["key"].(string), ""
	rest := maps.Clone(op)
	for _, name := range []string{"op", "ns", "key"} {
		delete(rest, name)
	}
	if len(rest) > 0 {
		body = mustJSON(t, rest)
	}
	a := send(t, k.Broker, k.header, method, kvPath+"/"+k.ns+"/"+k.escape(key), body)
	require.Equal(t, http.StatusOK, a.Status, a)
	r := a.Object(t)
	require.Equal(t, op["op"], r["op"], a)
	if found, _ := r["found"].(bool); found {
		require.Equal(t, fmt.Sprintf(`"%.0f"`, r["version"]), a.Header.Get("ETag"), a)
	} else {
		require.Empty(t, a.Header.Get("ETag"), a)
	}
	return r
}

func put(key string, value any, more ...any) object {
	op := object{"op": "put", "key": key, "value": value, "forever": true}
	return plus(op, more...)
}

// plus adds members to op, given as alternating names and values.
func plus(op object, more ...any) object {
	for i := 0; i+1 < len(more); i += 2 {
		op[more[i].(string)] = more[i+1]
	}
	if _, timed := op["ttlSeconds"]; timed {
		delete(op, "forever")
	}
	return op
}

func putIfAbsent(key string, value any, more ...any) object {
	op := put(key, value, more...)
	op["op"] = "putIfAbsent"
	return op
}

func fetch(key string) object { return object{"op": "get", "key": key} }

func del(key string, more ...any) object { return plus(object{"op": "delete", "key": key}, more...) }

func incr(key string, delta any, more ...any) object {
	return plus(object{"op": "incr", "key": key, "delta": delta, "forever": true}, more...)
}

// requireApplied requires that a write was applied, and returns the new version.
func requireApplied(t *testing.T, r object, key string, value any) float64 {
	t.Helper()
	require.Equal(t, object{"applied": true, "key": key, "value": value}, part(r, "applied", "key", "value"), r)
	require.NotContains(t, r, "reason")
	version, _ := r["version"].(float64)
	require.Positive(t, version, r)
	return version
}

// requireLost requires that a write was rejected with the given reason and current state.
func requireLost(t *testing.T, r object, reason, key string, value, version any) {
	t.Helper()
	require.Equal(t, object{"applied": false, "reason": reason, "key": key, "value": value, "version": version},
		part(r, "applied", "reason", "key", "value", "version"), r)
}

// part returns the named members of an object, leaving out those that it lacks.
func part(o object, names ...string) object {
	out := object{}
	for _, name := range names {
		if v, ok := o[name]; ok {
			out[name] = v
		}
	}
	return out
}

func requireInstant(t *testing.T, v any) time.Time {
	t.Helper()
	text, _ := v.(string)
	at, err := time.Parse(time.RFC3339Nano, text)
	require.NoError(t, err, "%v", v)
	return at
}

func TestKVClientPutGetDelete(t *testing.T) {
	eachSurface(t, func(t *testing.T, k *keyspace) {
		version := requireApplied(t, k.do(t, put("user-1", object{"a": 1.0}, "ttlSeconds", 60)), "user-1", object{"a": 1.0})
		r := k.do(t, fetch("user-1"))
		require.Equal(t, object{"found": true, "key": "user-1", "value": object{"a": 1.0}, "version": version},
			part(r, "found", "key", "value", "version"))
		left := time.Until(requireInstant(t, r["expiresAt"]))
		require.InDelta(t, 60, left.Seconds(), 30)
		requireInstant(t, r["updatedAt"])

		require.Equal(t, version, requireApplied(t, k.do(t, del("user-1")), "user-1", object{"a": 1.0}), "the version that was deleted")
		require.Equal(t, object{"found": false, "key": "user-1"}, part(k.do(t, fetch("user-1")), "found", "key", "value", "version", "expiresAt"))
		requireLost(t, k.do(t, del("user-1")), "absent", "user-1", nil, 0.0)

		requireApplied(t, k.do(t, put("user-1", 1.0)), "user-1", 1.0)
		require.Nil(t, k.do(t, fetch("user-1"))["expiresAt"], "for ever")
	})
}

func TestKVClientKeysWithSlashes(t *testing.T) {
	eachSurface(t, func(t *testing.T, k *keyspace) {
		all := []string{"a/b", "a/b/", "/a", "a//b", "a/../b", "a b?c#d", "p%2Fq", "ключ/é", "@p/orders/part-1/group/name", "<&>\"\\", "a+b", "..."}
		for _, key := range all {
			version := requireApplied(t, k.do(t, put(key, key)), key, key)
			for _, s := range surfaces() {
				other := &keyspace{Broker: k.Broker, surface: s, ns: k.ns}
				r := other.do(t, fetch(key))
				require.Equal(t, object{"found": true, "key": key, "value": key, "version": version},
					part(r, "found", "key", "value", "version"), "%q written by %s and read by %s", key, k.name, s.name)
			}
		}
		require.EqualValues(t, len(all), harness.Value[int64](t, k.DB, `SELECT count(*) FROM queen.kv WHERE namespace = $1`, k.ns))
	})
}

func TestKVClientValuesOfEveryKind(t *testing.T) {
	eachSurface(t, func(t *testing.T, k *keyspace) {
		for i, value := range []any{nil, true, false, 0.0, -1.5, 9007199254740991.0, "", "é\u2028\"", []any{}, object{}, []any{nil, object{"a": []any{1.0}}}} {
			key := fmt.Sprint("k", i)
			requireApplied(t, k.do(t, put(key, value)), key, value)
			require.Equal(t, object{"found": true, "value": value}, part(k.do(t, fetch(key)), "found", "value"))
		}
	})
}

func rowsOf(t *testing.T, r object) []object {
	t.Helper()
	list, ok := r["rows"].([]any)
	require.True(t, ok, r)
	rows := make([]object, len(list))
	for i, row := range list {
		rows[i] = row.(object)
	}
	return rows
}

func column(rows []object, name string) []any {
	out := make([]any, len(rows))
	for i, row := range rows {
		out[i] = row[name]
	}
	return out
}

func TestKVClientBatchIsOneTransactionInOrder(t *testing.T) {
	eachSurface(t, func(t *testing.T, k *keyspace) {
		r := k.batch(t, fetch("z"), put("z", 1.0), fetch("z"), put("a", 2.0), object{"op": "getMany", "keys": []string{"a", "z"}}, fetch("nope"))
		require.Equal(t, []any{false, nil, true}, []any{r[0]["found"], r[1]["found"], r[2]["found"]})
		require.Equal(t, 1.0, r[2]["value"])
		require.Equal(t, r[1]["version"], r[2]["version"])
		require.Len(t, rowsOf(t, r[4]), 2)
		require.Equal(t, false, r[5]["found"])

		r = k.batch(t, incr("a", 3), putIfAbsent("z", 4.0), object{"op": "getPrefix", "prefix": "a"})
		requireApplied(t, r[0], "a", 5.0)
		require.Equal(t, "exists", r[1]["reason"])
		require.Equal(t, []any{5.0}, column(rowsOf(t, r[2]), "value"))

		a := k.send(t, put("left", 1.0), put("right", 1.0, "forever", false))
		requireRejection(t, a, http.StatusBadRequest, "kv_bad_request", "kv_expiry_not_specified")
		require.Equal(t, false, k.do(t, fetch("left"))["found"], "all of it or nothing")
	})
}

// requireRejection requires the error envelope of the key and timer routes.
func requireRejection(t *testing.T, a harness.Response, status int, code, reason string) {
	t.Helper()
	require.Equal(t, status, a.Status, a)
	require.True(t, strings.HasPrefix(a.Header.Get("Content-Type"), "application/json"), a)
	o := a.Object(t)
	require.Equal(t, code, o["error"], a)
	require.Equal(t, reason, o["reason"], a)
	detail, given := o["detail"]
	require.True(t, !given || detail != "", a)
	delete(o, "detail")
	requireKeys(t, o, "error", "reason")
}
