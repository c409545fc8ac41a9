package httpapi_test

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/httpapi"
	"github.com/queenmq/queen/services/broker/internal/httpapi/fastpath"
	"github.com/queenmq/queen/services/internal/crosssite"
)

// No handler runs, so nothing changes, and the response is the same whatever the broker stores.
func TestNoRouteOfAnOpenBrokerServesAnotherSite(t *testing.T) {
	t.Parallel()
	p := setupParking(t, func(d *parts) { d.Sites = crosssite.New(crosssite.Config{}, true) })
	p.api.ReportCallers()
	const own, browser = "Host: localhost:6632\r\n", "User-Agent: Mozilla/5.0 (X11; Linux x86_64)\r\n"
	foreign := map[string]string{
		own + "Origin: https://other.example\r\nSec-Fetch-Site: cross-site\r\n": crosssite.CodeCrossSite, // a form
		own + "Sec-Fetch-Site: cross-site\r\nSec-Fetch-Dest: image\r\n":         crosssite.CodeCrossSite,
		own + "Sec-Fetch-Site: cross-site\r\nSec-Fetch-Mode: navigate\r\n":      crosssite.CodeCrossSite,
		own + "Origin: http://localhost:3000\r\nSec-Fetch-Site: same-site\r\n":  crosssite.CodeCrossSite,
		"Host: 0.0.0.0:6632\r\n" + browser:                                      crosssite.CodeCrossSite, // an image without a Referer
		"Host: other.example:6632\r\nOrigin: http://other.example:6632\r\n":     crosssite.CodeHost,      // a name that now resolves to loopback
	}
	c := p.rawClient(t)
	call := func(method, path, headers string) (*http.Response, string) {
		_, err := fmt.Fprintf(c.conn, "%s %s HTTP/1.1\r\n%s\r\n", method, path, headers)
		require.NoError(t, err)
		return c.receive(method)
	}
	for _, r := range guardedRoutes(t, p.api) {
		res, _ := call(r.method, r.path, own+browser+"Sec-Fetch-Site: same-origin\r\n")
		require.Contains(t, []int{http.StatusOK, http.StatusNoContent}, res.StatusCode, "the dashboard's own %v", r)
		for range fastpath.Streak + 1 { // so that the routes of the fast path are tried there
			call(http.MethodPost, httpapi.PushPath, own)
		}
		for headers, code := range foreign {
			res, body := call(r.method, r.path, headers)
			require.Equal(t, http.StatusForbidden, res.StatusCode, "%v with %s", r, headers)
			require.Empty(t, res.Header.Get(httpapi.HeaderAdmitted), r)
			require.Empty(t, res.Header.Get("Access-Control-Allow-Origin"), r)
			if r.method != http.MethodHead {
				require.Contains(t, body, `{"error":"Insufficient permissions","code":"`+code+`","detail":"this port needs no token`, r)
			}
		}
	}
}
