package e2e_test

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

const unusedID = "0199aa10-1111-7abc-8def-000000000001"

func TestALongErrorIsShortenedAndItsAckIsKept(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	kept := strings.Repeat("x", 4096)
	for i, c := range []struct{ sent, want string }{
		{kept, kept},
		{kept + "y", kept},
		{strings.Repeat("€", longtest.Pick(100_000, 20<<20)), strings.Repeat("€", 1365)},
		{strings.Repeat(`\u0078`, 10_000), kept},
		{strings.Repeat(`\\u\ud83d\ude00`, 10_000), strings.Repeat(`\u😀`, 682) + `\u`},
	} {
		for route, body := range map[string]string{"ack": `{%s}`, "ack/batch": `{"acknowledgments":[{%s}]}`, "transaction": `{"operations":[{"type":"ack",%s}]}`} {
			partition := fmt.Sprint(path.Base(route), i)
			b.PushEach(t, q, partition, 1)
			m := b.PopPartition(t, q, partition, "").Messages[0]
			ack := fmt.Sprintf(`"partitionId":%q,"transactionId":%q,"leaseId":%q,"status":"dlq","error":"`, m.PartitionID, m.TransactionID, m.LeaseID)
			a := b.Post(t, "/api/v1/"+route, fmt.Sprintf(body, ack+c.sent+`"`))
			require.Equal(t, http.StatusOK, a.Status, a)
			require.Equal(t, i > 0, strings.Contains(a.Header.Get("Queen-Warning"), "shortened to 4096 bytes"))
			require.Equal(t, c.want, harness.Value[string](t, b.DB, `SELECT error FROM queen.log_dlq WHERE partition_id = $1`, m.PartitionID))
		}
	}
}

func TestTextsInBodiesHaveLimits(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	for _, c := range []struct {
		path, body string
		limit      int
	}{
		{"dlq/redrive", `{"queue":"QUEUE","errorContains":"TEXT"}`, 4096},
		{"ack", `{"partitionId":"TEXT","transactionId":"a"}`, 1024},
		{"traces", `{"partitionId":"` + unusedID + `","transactionId":"a","data":1,"eventType":"TEXT"}`, 1024},
		{"ephemeral/ack", `{"queue":"QUEUE","acks":[{"id":"TEXT"}]}`, 16384},
		{"partitions/changed", `{"entries":[{"queue":"QUEUE","after":"TEXT"}]}`, 16384},
		{"kv", `[{"op":"getPrefix","ns":"n","prefix":"p","after":"TEXT"}]`, 16384},
	} {
		send := func(n int) harness.Response {
			return b.Post(t, "/api/v1/"+c.path, strings.NewReplacer("QUEUE", q, "TEXT", strings.Repeat("x", n)).Replace(c.body))
		}
		require.NotEqual(t, http.StatusBadRequest, send(c.limit).Status, c.path)
		for _, n := range []int{c.limit + 1, 1 << 20} {
			a := send(n)
			require.Equal(t, http.StatusBadRequest, a.Status, c.path)
			require.Contains(t, string(a.Body), fmt.Sprintf("at most %d bytes", c.limit))
		}
	}
	for _, route := range []string{"kv", "timers"} { // 130 MB as text
		a := b.Post(t, "/api/v1/"+route, `[{"op":`+arrayOf("1e130000", 1000)+`}]`)
		require.Contains(t, string(a.Body), "at most 16384 bytes")
	}
}

func TestTheNamesOfAnAckInSQLHaveLimits(t *testing.T) {
	t.Parallel()
	b, _ := shared(t)
	for _, names := range []string{`repeat('g', $2), 'l'`, `'g', repeat('l', $2)`} {
		for n, want := range map[int]string{1024: "QA001", 1025: "longer than the 1024 bytes"} {
			_, err := b.DB.Pool.Exec(t.Context(), `SELECT queen.ack($1, `+names+`, 0)`, unusedID, n)
			require.ErrorContains(t, err, want)
		}
	}
}

type describedParameter struct {
	Ref      string `yaml:"$ref"`
	Name, In string
	Required bool
}

func TestEveryParameterHasALimit(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t)
	text, err := os.ReadFile("../../broker/internal/httpapi/openapi.yaml")
	require.NoError(t, err)
	type operation struct{ Parameters []describedParameter }
	var api struct {
		Paths map[string]struct {
			Parameters             []describedParameter
			Get, Post, Put, Delete *operation
		}
		Components struct{ Parameters map[string]describedParameter }
	}
	require.NoError(t, yaml.Unmarshal(text, &api))
	long, placeholder, checked := strings.Repeat("x", 16385), regexp.MustCompile(`\{\w+\}`), 0
	for route, item := range api.Paths {
		for method, op := range map[string]*operation{"GET": item.Get, "POST": item.Post, "PUT": item.Put, "DELETE": item.Delete} {
			if op == nil {
				continue
			}
			all := slices.Concat(item.Parameters, op.Parameters)
			for i, p := range all {
				if p.Ref != "" {
					all[i] = api.Components.Parameters[path.Base(p.Ref)]
				}
			}
			all = slices.DeleteFunc(all, func(p describedParameter) bool { return p.In == "header" })
			for _, p := range all {
				target := placeholder.ReplaceAllString(strings.Replace(route, "{"+p.Name+"}", long, 1), unusedID) + queryWith(all, p, long)
				if route == "/api/v1/resources/queues" {
					target += "&sort=name" // the filters are read only for a page
				}
				a, err := b.Call(t.Context(), method, target, nil)
				require.NoError(t, err)
				rejected := a.Status == http.StatusBadRequest || a.Status == http.StatusRequestEntityTooLarge
				if checked++; !rejected && a.Header.Get("Queen-Warning") == "" || len(a.Body) > len(long) {
					t.Errorf("%s %s with a long %s: %d %.100s", method, route, p.Name, a.Status, a.Body)
				}
			}
		}
	}
	require.Greater(t, checked, 200)
}

// queryWith returns a query that has the required parameters, and the value for one parameter.
func queryWith(all []describedParameter, one describedParameter, value string) string {
	var pairs []string
	for _, p := range all {
		switch {
		case p.In != "query":
		case p == one:
			pairs = append(pairs, p.Name+"="+value)
		case p.Required:
			pairs = append(pairs, p.Name+"=a")
		}
	}
	return "?" + strings.Join(pairs, "&")
}

func arrayOf(element string, n int) string {
	return "[" + strings.Repeat(element+",", n-1) + element + "]"
}

// failWithTrace makes a dead letter and a trace of a payload. It returns the message's address.
func failWithTrace(t *testing.T, b *harness.Broker, q, partition, payload string) string {
	t.Helper()
	b.PushQueued(t, harness.Item{Queue: q, Partition: partition, Payload: json.RawMessage(payload)})
	m := b.PopPartition(t, q, partition, "").Messages[0]
	b.AckOK(t, "", m.Ack("dlq"))
	a := b.Post(t, "/api/v1/traces", fmt.Sprintf(`{"partitionId":%q,"transactionId":%q,"traceNames":%q,"data":%s}`, m.PartitionID, m.TransactionID, q, payload))
	require.Equal(t, http.StatusCreated, a.Status, a)
	return m.PartitionID + "/" + m.TransactionID
}

func TestNumbersDoNotExpandInDeadLettersOrTraces(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	large := arrayOf("-1E-20", longtest.Pick(100_001, 2_000_000))
	for i, payload := range []string{arrayOf("1e64", 1024), arrayOf("1e64", 1025), arrayOf("-1E-20", 10_000), large} {
		partition := fmt.Sprint("p", i)
		address := failWithTrace(t, b, q, partition, payload)
		dead, listed := b.DLQ(t, q, "&partition="+partition)[0], base64.StdEncoding.EncodeToString([]byte(payload))
		if payload == large { // one with so many values is listed as it was sent
			listed = payload
		}
		require.Equal(t, i > 0, strings.Contains(string(dead.Data), listed), "dead letter %d", i)
		require.Equal(t, i > 0, strings.Contains(string(b.Get(t, "/api/v1/traces/"+address).Body), listed), "trace %d", i)
		b.Post(t, "/api/v1/dlq/"+dead.ID+"/replay", `{}`)
		require.JSONEq(t, payload, b.PopPartition(t, q, partition, "").Payloads()[0])
	}
}

func TestRowsOfEarlierReleasesAreListedWithinTheLimits(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t)
	address := failWithTrace(t, b, "q", "p", "1")
	b.DB.Exec(t, `UPDATE queen.log_dlq SET error = repeat('€', 100000)`)
	require.Equal(t, 4095, harness.Value[int](t, b.DB, `SELECT octet_length(error) FROM queen.log_dlq`), "from a broker that does not shorten")

	setData := func(data string) {
		b.DB.Exec(t, `UPDATE queen.log_dlq SET payload = $1::text::jsonb, error = repeat('€', 100000) || 'end'`, data)
		b.DB.Exec(t, `UPDATE queen.message_traces SET data = $1::text::jsonb, event_type = repeat('x', 100000)`, data)
	}
	b.DB.Exec(t, `ALTER TABLE queen.log_dlq DISABLE TRIGGER trg_dlq_cause`)
	payload := `[0,100,0.5,10.50,-15e-40,0e-30,"\"1000000000000000000000000",` + arrayOf("1e64", 150_000) + `]`
	setData(payload)
	for _, route := range []string{"dlq", "dlq/summary", "status", "messages/" + address, "traces/" + address, "traces/by-name/q"} {
		a := b.Get(t, "/api/v1/"+route)
		require.Equal(t, http.StatusOK, a.Status, a)
		require.Less(t, len(a.Body), 20_000, route)
	}
	require.Empty(t, b.DLQ(t, "q", "&errorContains=end"))
	dead := b.DLQ(t, "q", "&errorContains="+strings.Repeat("%E2%82%AC", 1365))[0]
	require.Equal(t, strings.Repeat("€", 1365), dead.ErrorMessage)
	b.Post(t, "/api/v1/dlq/"+dead.ID+"/replay", `{}`)
	require.Equal(t, payload, strings.ReplaceAll(b.PopPartition(t, "q", "p", "").Payloads()[0], " ", ""))

	failWithTrace(t, b, "q", "a", "1")
	failWithTrace(t, b, "q", "b", "1")
	setData(arrayOf("1e64", 70_000))
	for _, route := range []string{"dlq", "traces/by-name/q"} {
		a := b.ForLoad().Get(t, "/api/v1/"+route)
		require.InDelta(t, 4_700_000, len(a.Body), 100_000, "a page of %s is measured as text, and has room for one row", route)
		require.Contains(t, string(a.Body), `"next"`)
	}
}
