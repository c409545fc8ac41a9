package webhooks

import (
	"bufio"
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"
)

// proxyError is a failure on the way through the proxy. Its text holds nothing that the proxy sent.
type proxyError string

func (e proxyError) Error() string { return "proxy: " + string(e) }

// parseProxy reads QUEEN_WEBHOOK_PROXY. It returns nil for an empty text, and otherwise a URL with a port.
func parseProxy(text string) (*url.URL, error) {
	if text = strings.TrimSpace(text); text == "" {
		return nil, nil
	}
	if !strings.Contains(text, "://") {
		text = "http://" + text
	}
	u, err := url.Parse(text) // its error could quote the password
	if err == nil && u.Hostname() != "" && strings.Trim(u.Path, "/")+u.RawQuery+u.Fragment == "" {
		fallback, known := map[string]string{"http": "80", "https": "443"}[u.Scheme]
		if port := cmp.Or(u.Port(), fallback); known && isPort(port) {
			u.Host = net.JoinHostPort(u.Hostname(), port)
			return u, nil
		}
	}
	return nil, errors.New("QUEEN_WEBHOOK_PROXY: only an http or https URL without a path is allowed, as in http://user:password@proxy.example.com:3128; " +
		"percent-encode special characters in the password")
}

// connectThroughProxy asks the proxy for a tunnel to one of the allowed addresses of a host. Given the name, the
// proxy would look it up again, and could get an address that the rule rejects.
func (d *dialer) connectThroughProxy(ctx context.Context, host, port string) (conn net.Conn, err error) {
	addrs, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	if err != nil {
		return nil, err
	}
	addrs = slices.DeleteFunc(addrs, func(addr netip.Addr) bool {
		reason := d.rule.check(addr)
		err = &blockedError{host: host, reason: reason}
		return reason != nil
	})
	deadline, _ := ctx.Deadline()
	for i, addr := range addrs {
		// An address that does not respond must leave time for the next one.
		attempt, cancel := context.WithTimeout(ctx, time.Until(deadline)/time.Duration(min(len(addrs)-i, 2)))
		conn, err = d.tunnel(attempt, net.JoinHostPort(addr.Unmap().WithZone("").String(), port))
		if cancel(); err == nil {
			break
		}
	}
	return conn, err
}

// tunnel returns a connection to target through the proxy. The operator has chosen the proxy, so the rule does
// not apply to its own address.
func (d *dialer) tunnel(ctx context.Context, target string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", d.proxy.Host)
	if err == nil && d.proxy.Scheme == "https" {
		conn, err = d.handshake(ctx, conn, d.proxy.Hostname())
	}
	if err != nil {
		return nil, proxyError(errorResult(err).failure)
	}
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	status, err := d.requestTunnel(conn, target)
	switch {
	case !stop():
		return nil, proxyError("no tunnel to the endpoint was opened in time")
	case err != nil:
		err = proxyError(connectionFailure(err))
	case status/100 != 2:
		err = proxyError("CONNECT was refused with " + statusLine(status))
	default:
		return conn, nil
	}
	_ = conn.Close()
	return nil, err
}

func (d *dialer) requestTunnel(conn net.Conn, target string) (status int, err error) {
	req := &http.Request{Method: http.MethodConnect, URL: &url.URL{Opaque: target}, Host: target, Header: http.Header{"User-Agent": {userAgent()}}}
	if user := d.proxy.User; user != nil {
		password, _ := user.Password()
		req.Header.Set("Proxy-Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(user.Username()+":"+password)))
	}
	if err := req.Write(conn); err != nil {
		return 0, err
	}
	// The buffer takes nothing from the endpoint, which does not speak first.
	resp, err := http.ReadResponse(bufio.NewReader(io.LimitReader(conn, maxResponseHeaderBytes)), req) //nolint:bodyclose // closing would read from the tunnel
	if err != nil {
		return 0, err
	}
	return resp.StatusCode, nil
}
