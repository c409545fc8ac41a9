package httpapi_test

import (
	"context"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/deliver"
	"github.com/queenmq/queen/services/broker/internal/httpapi"
)

const noRoute = `{"error":"Not Found","code":"no_such_route"}`

func TestUnknownRoutesReturnAJSONError(t *testing.T) {
	t.Parallel()
	b := setup(t)
	for _, tc := range []struct{ method, path string }{
		{"GET", "/api/v1/nothing"}, {"POST", "/api/v1/push//"}, {"GET", "/api/v1/pop/queue/q/"}, {"DELETE", "/api/v1/resources/queues/q/"}, {"POST", "/api/v2/push"}, {"GET", "/api/"},
		{"POST", "/streams/v1/query"}, {"GET", "/auth/you"}, {"POST", "/auth/login/x"}, {"POST", "/internal/api/reload"}, {"PUT", "/"},
		{"POST", "/assets/x.js"}, {"DELETE", "/health/x"}, {"GET", "/API/v1/pop"}, {"POST", "/api/v1/%70ush"},
		{"GET", "/api/v1/resources/queues/q/depths"}, {"POST", "/api/v1/resources/queues/q/depth/x"},
		{"DELETE", "/api/v1/resources/queues/a/b"}, {"PATCH", "/api/v1/resources/queues/a/b"}, {"GET", "/api/v1/pop/queue/a/b"},
		{"GET", "/api/v1/pop/queue/a/b/partition/c"}, {"POST", "/api/v1/lease/a/b/extend"},
		{"OPTIONS", "/api/v1/nothing"}, {"BREW", "/api/v1/nothing"},
		{"POST", "/"}, {"DELETE", "/"}, {"PUT", "/anything"}, {"GET", "/api/v1"}, {"GET", "/api/v1/Push"}, {"POST", "/api/v1/pop/queue"},
		{"POST", "/api/v1/push/more"}, {"POST", "/api/v1/lease/x"}, {"POST", "/api/v1/lease/x/renew"}, {"GET", "/api/v1/messages/t"},
		{"POST", "/api/v1/migration/start"}, {"GET", "/api/v1/status/queues/q/messages"}, {"POST", "/api/v1/queues/q/clear"},
		{"GET", "/api/v1/system/maintenance/push"}, {"GET", "/auth/"}, {"GET", "/auth/callback"}, {"GET", "/auth/me/x"},
	} {
		b.want(tc.method, tc.path, "", http.StatusNotFound, noRoute)
	}
}

// somewhere returns a path that the route matches.
func somewhere(route string) string {
	return strings.ReplaceAll(param.ReplaceAllString(route, "00000000-0000-0000-0000-000000000001"), "*", "rest")
}

// matching returns the methods of all routes that match a path, and the number of matching
// patterns.
func matching(routes []httpapi.Route, path string) (methods []string, patterns int) {
	seen := map[string]bool{}
	for _, r := range routes {
		pattern := strings.ReplaceAll(param.ReplaceAllString(regexp.QuoteMeta(r.Path), "[^/]+"), `\*`, ".*")
		if !regexp.MustCompile("^" + pattern + "$").MatchString(path) {
			continue
		}
		seen[r.Path] = true
		methods = append(methods, r.Method)
		if r.Method == http.MethodGet && r.Access() != httpapi.ReadWrite { // all but pops
			methods = append(methods, http.MethodHead)
		}
	}
	return methods, len(seen)
}

// The test covers every registered route, so new routes need no entry here.
func TestMethodsThatAPathDoesNotHaveAreRejected(t *testing.T) {
	t.Parallel()
	b := setup(t)
	all := b.api.Routes()
	for _, r := range all {
		path := somewhere(r.Path)
		known, patterns := matching(all, path)
		for _, method := range []string{"GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS", "BREW"} {
			if slices.Contains(known, method) {
				continue
			}
			res, body := b.call(method, path, "")
			require.Equal(t, http.StatusMethodNotAllowed, res.StatusCode, "%s %s: %s", method, path, body)
			require.Equal(t, "application/json", res.Header.Get("Content-Type"), "%s %s", method, path)
			if patterns == 1 {
				require.ElementsMatch(t, known, strings.Split(res.Header.Get("Allow"), ", "), "%s %s", method, path)
			}
			if method != http.MethodHead {
				require.Equal(t, `{"error":"method not allowed"}`, body)
			}
		}
	}
}

func TestExtraPathSegmentsAreNotFound(t *testing.T) {
	t.Parallel()
	b := setup(t)
	all := b.api.Routes()
	for _, r := range all {
		path := somewhere(r.Path) + "/no/such/route"
		if known, _ := matching(all, path); known != nil {
			continue // a wildcard route below it matches any longer path
		}
		for _, method := range []string{r.Method, "BREW"} {
			b.want(method, path, "", http.StatusNotFound, noRoute)
		}
	}
}

func TestHeadIsServedOnRoutesWithoutSideEffects(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.pop = func(context.Context, deliver.Request) ([]byte, error) {
		t.Error("HEAD claimed messages")
		return nil, nil
	}
	for _, path := range []string{"/health", "/status", "/metrics", "/metrics/prometheus", "/api/v1/dlq", "/api/v1/resources/queues"} {
		res, body := b.call("HEAD", path, "")
		require.Equal(t, http.StatusOK, res.StatusCode, path)
		require.Empty(t, body)
	}
	for _, path := range []string{"/api/v1/pop?namespace=n", "/api/v1/pop/queue/q", "/api/v1/pop/queue/q/partition/p"} {
		res, _ := b.call("HEAD", path, "")
		require.Equal(t, http.StatusMethodNotAllowed, res.StatusCode, path)
		require.Equal(t, "GET", res.Header.Get("Allow"))
	}
}

func TestNamesInPathsAreDecodedOnceAfterRouting(t *testing.T) {
	t.Parallel()
	b := setup(t)
	got := make(chan deliver.Request, 1)
	b.pop = func(_ context.Context, req deliver.Request) ([]byte, error) {
		got <- req
		return nil, nil
	}
	for path, want := range map[string]deliver.Request{
		"queue/q":                             {Route: deliver.Wildcard, Queue: "q"},
		"queue/a%2Fb":                         {Route: deliver.Wildcard, Queue: "a/b"},
		"queue/a%20b.c":                       {Route: deliver.Wildcard, Queue: "a b.c"},
		"queue/q%3Fx%23y":                     {Route: deliver.Wildcard, Queue: "q?x#y"},
		"queue/q/partition/x%20y%2Fz":         {Route: deliver.Specific, Queue: "q", Partition: "x y/z"},
		"queue/q/partition/x/y":               {Route: deliver.Specific, Queue: "q", Partition: "x/y"},
		"queue/q/partition/x%2Fy/z%2fw":       {Route: deliver.Specific, Queue: "q", Partition: "x/y/z/w"},
		"queue/q/partition/x/":                {Route: deliver.Specific, Queue: "q", Partition: "x/"},
		"queue/q/partition/100%25":            {Route: deliver.Specific, Queue: "q", Partition: "100%"},
		"queue/q/partition/%2525":             {Route: deliver.Specific, Queue: "q", Partition: "%25"},
		"queue/q/partition/a+b":               {Route: deliver.Specific, Queue: "q", Partition: "a+b"},
		"queue/q/partition/a%2Bb":             {Route: deliver.Specific, Queue: "q", Partition: "a+b"},
		"queue/q/partition/%2F":               {Route: deliver.Specific, Queue: "q", Partition: "/"},
		"queue/a%2fb":                         {Route: deliver.Wildcard, Queue: "a/b"},
		"queue/q/partition/gr%C3%BC%C3%9Fe":   {Route: deliver.Specific, Queue: "q", Partition: "grüße"},
		"queue/q/partition/..%2F..":           {Route: deliver.Specific, Queue: "q", Partition: "../.."},
		"queue/q/partition/":                  {Route: deliver.Wildcard, Queue: "q"},
		"queue/partition/partition/partition": {Route: deliver.Specific, Queue: "partition", Partition: "partition"},
		"queue/a%2Fpartition%2Fb":             {Route: deliver.Wildcard, Queue: "a/partition/b"},
	} {
		res, _ := b.call("GET", "/api/v1/pop/"+path, "")
		require.Equal(t, http.StatusNoContent, res.StatusCode, path)
		req := <-got
		require.Equal(t, []any{want.Route, want.Queue, want.Partition}, []any{req.Route, req.Queue, req.Partition}, path)
	}
}

func TestMalformedEscapesAreBadRequests(t *testing.T) {
	t.Parallel()
	b := setup(t)
	for _, target := range []string{"/api/v1/pop/queue/%zz", "/api/v1/pop/queue/%", "/api/v1/pop/queue/q/partition/%4"} {
		conn, r := b.dial()
		_, err := io.WriteString(conn, "GET "+target+" HTTP/1.1\r\nHost: x\r\n\r\n")
		require.NoError(t, err)
		require.Contains(t, readHead(t, r), "HTTP/1.1 400 ", target)
	}
	b.want("GET", "/api/v1/pop/queue/q?consumerGroup=%zz", "", http.StatusBadRequest, `{"error":"bad query: URL escape \"%zz\""}`)
}

// Strict clients that see a length or a type on a 204 wait for a body.
const bareNoContent = `^HTTP/1\.1 204 No Content\r\nDate: [^\r]+\r\n$`

func TestNoContentIsBareAndKeepsTheConnection(t *testing.T) {
	t.Parallel()
	b := setup(t)
	conn, r := b.dial()
	for _, path := range []string{"/api/v1/pop/queue/q", "/api/v1/pop/queue/q/partition/p", "/api/v1/pop?namespace=n"} {
		_, err := io.WriteString(conn, "GET "+path+" HTTP/1.1\r\nHost: x\r\n\r\n")
		require.NoError(t, err)
		require.Regexp(t, bareNoContent, readHead(t, r), path)
	}
	_, err := io.WriteString(conn, "GET /status HTTP/1.1\r\nHost: x\r\n\r\n")
	require.NoError(t, err)
	head := readHead(t, r)
	require.Contains(t, head, "HTTP/1.1 200 OK\r\n")
	require.Contains(t, head, "Content-Type: application/json\r\n")
	require.Contains(t, head, "Content-Length: 15\r\n")
	body := make([]byte, 15)
	_, err = io.ReadFull(r, body)
	require.NoError(t, err)
	require.Equal(t, `{"status":"ok"}`, string(body))
}

func TestPanicFailsOnlyItsRequest(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.pop = func(context.Context, deliver.Request) ([]byte, error) { panic("a bug") }
	b.want("GET", "/api/v1/pop/queue/q", "", http.StatusInternalServerError, `{"error":"internal error"}`)
	require.Contains(t, b.log.String(), `msg="request handler panicked" method=GET route=/api/v1/pop/queue/:queue panic="a bug" stack="goroutine`)
	require.Contains(t, b.log.String(), "routing_test.go")
	b.want("GET", "/status", "", http.StatusOK, `{"status":"ok"}`)
}
