package commands

import (
	"crypto/tls"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/queenmq/queen/services/queenctl/internal/output"
)

// maxTracedBytes is how much of a request's body --trace prints.
const maxTracedBytes = 2048

// pingTimeout finds a dead HTTP/2 connection as soon as the SDK's own client does.
const pingTimeout = 5 * time.Second

// tracingClient returns an HTTP client that prints its calls. It prints no headers, and so no token.
func tracingClient(out *output.Printer, tlsConfig *tls.Config) *http.Client {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.TLSClientConfig = tlsConfig
	transport.HTTP2 = &http.HTTP2Config{SendPingTimeout: pingTimeout, PingTimeout: pingTimeout}
	return &http.Client{
		Transport: tracingTransport{out, transport},
		// As in the SDK's own client: a redirect would turn a POST into a GET.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

type tracingTransport struct {
	out  *output.Printer
	next http.RoundTripper
}

func (t tracingTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	t.out.Logf("> %s %s%s", request.Method, request.URL, tracedBody(request))
	start := time.Now()
	response, err := t.next.RoundTrip(request)
	if err != nil {
		t.out.Logf("< no response after %s: %v", output.Duration(time.Since(start)), err)
		return nil, err
	}
	t.out.Logf("< %s in %s", response.Status, output.Duration(time.Since(start)))
	return response, nil
}

func tracedBody(request *http.Request) string {
	if request.ContentLength == 0 || request.GetBody == nil {
		return ""
	}
	if strings.Contains(request.URL.Path, "/api/v1/webhooks/") {
		return " (the body is not shown, because it can hold secrets)"
	}
	body, err := request.GetBody()
	if err != nil {
		return ""
	}
	defer body.Close()
	start, _ := io.ReadAll(io.LimitReader(body, maxTracedBytes)) // the body is in memory
	if request.ContentLength > maxTracedBytes {
		return " " + string(start) + "… (" + output.Size(request.ContentLength) + ")"
	}
	return " " + string(start)
}
