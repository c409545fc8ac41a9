// Package crosssite keeps the pages of other sites away from a port that needs no credentials. A browser
// sends their requests from the user's machine, so listening on loopback does not stop them.
//
// http.CrossOriginProtection is not enough here: it admits every GET, which can be a pop, and it does not
// look at the host.
package crosssite

import (
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/queenmq/queen/services/internal/config"
)

// Config lists the exceptions, separated by commas.
type Config struct {
	Origins string `envconfig:"QUEEN_ALLOWED_ORIGINS"`
	// Hosts holds names without a port. If it is set, hosts are checked on every address.
	Hosts string `envconfig:"QUEEN_ALLOWED_HOSTS"`
}

var hostName = regexp.MustCompile(`^[a-z0-9_]([a-z0-9_.-]*[a-z0-9])?$`)

// Validate rejects entries that could never match.
func (c Config) Validate() error {
	var problems []error
	for _, origin := range entries(c.Origins) {
		if u, err := url.Parse(origin); err != nil || u.Host == "" || strings.Contains(u.Host, "*") || strings.TrimSuffix(origin, "/") != u.Scheme+"://"+u.Host {
			problems = append(problems, &config.ValueError{
				Name: "QUEEN_ALLOWED_ORIGINS", Value: origin, Allowed: "a comma-separated list of origins such as http://localhost:3000, without paths or wildcards,",
			})
		}
	}
	for _, host := range entries(c.Hosts) {
		if _, err := netip.ParseAddr(host); err != nil && !hostName.MatchString(host) {
			problems = append(problems, &config.ValueError{
				Name: "QUEEN_ALLOWED_HOSTS", Value: host, Allowed: "a comma-separated list of host names, without ports or wildcards,",
			})
		}
	}
	return errors.Join(problems...)
}

func entries(list string) []string {
	return strings.FieldsFunc(strings.ToLower(list), func(r rune) bool { return r == ',' || r == ' ' })
}

// Guard checks the requests of one listener. A nil Guard admits all.
type Guard struct {
	origins Origins
	hosts   []string // nil if every host is served
}

// dockerHost is the name under which the containers of Docker Desktop reach the machine's loopback. No
// site can register it.
const dockerHost = "host.docker.internal"

// New builds a Guard from a valid Config. onLoopback makes it check hosts even if none are listed.
func New(cfg Config, onLoopback bool) *Guard {
	g := &Guard{origins: cfg.AllowedOrigins()}
	if hosts := entries(cfg.Hosts); onLoopback || len(hosts) > 0 {
		g.hosts = append(hosts, dockerHost)
	}
	return g
}

// The codes of an Error.
const (
	CodeHost      = "host_not_allowed"
	CodeCrossSite = "cross_site_request"
)

// Error rejects a request.
type Error struct{ Code, Text string }

func (e *Error) Error() string { return e.Text }

// Check returns an *Error for an unknown host, or for a request that another site's page has caused.
func (g *Guard) Check(r *http.Request) error {
	if err := g.CheckHost(r); err != nil || g == nil {
		return err
	}
	site, origin := first(r, "Sec-Fetch-Site"), first(r, "Origin")
	if origin == "" {
		origin = first(r, "Referer")
	}
	switch {
	case site == "same-origin", site == "none":
		return nil
	case origin == "" && site == "" && !isBrowser(r):
		return nil
	case origin == "":
		// Browsers send Sec-Fetch-Site only over TLS and to loopback, and a page can suppress its Referer.
		return &Error{CodeCrossSite, "this port needs no token, so it rejects a browser's request that may come from another site; " +
			"open the dashboard, or use another client"}
	}
	origin = originOf(origin)
	if _, host, _ := strings.Cut(origin, "://"); site == "" && host != "" && strings.EqualFold(host, r.Host) || slices.Contains(g.origins, origin) {
		return nil
	}
	return &Error{CodeCrossSite, fmt.Sprintf("this port needs no token, so it rejects requests from other sites; "+
		"to admit %.200q, list it in QUEEN_ALLOWED_ORIGINS", origin)}
}

// CheckHost returns an *Error for an unknown host. A site can make its own name resolve to this machine,
// and the browser then takes its requests for same-origin ones. It cannot do that with an IP address.
func (g *Guard) CheckHost(r *http.Request) error {
	if g == nil || g.hosts == nil {
		return nil
	}
	host := hostOf(r)
	if host == "" || host == "localhost" || strings.HasSuffix(host, ".localhost") || slices.Contains(g.hosts, host) {
		return nil
	}
	if _, err := netip.ParseAddr(host); err == nil {
		return nil
	}
	return &Error{CodeHost, fmt.Sprintf("this port needs no token, so it serves only localhost and IP addresses; "+
		"to serve the name %.200q, list it in QUEEN_ALLOWED_HOSTS", host)}
}

// first returns the first value of a header whose name is in canonical form.
func first(r *http.Request, name string) string {
	if values := r.Header[name]; len(values) > 0 {
		return values[0]
	}
	return ""
}

// originOf returns the origin of a URL as browsers write it.
func originOf(text string) string {
	u, err := url.Parse(strings.ToLower(text))
	if err != nil || u.Host == "" {
		return "null"
	}
	usualPort := map[string]string{"http": ":80", "https": ":443"}[u.Scheme]
	return u.Scheme + "://" + strings.TrimSuffix(u.Host, usualPort)
}

// isBrowser is for a request without Sec-Fetch-Site. A page cannot change User-Agent without a preflight request,
// which only listed origins pass, but PowerShell and monitors begin theirs like a browser's.
func isBrowser(r *http.Request) bool {
	agent := first(r, "User-Agent")
	if !strings.HasPrefix(agent, "Mozilla/") || strings.Contains(agent, "PowerShell") || strings.Contains(agent, "compatible;") {
		return false
	}
	// To these hosts only an old browser omits Sec-Fetch-Site. Test tools copy a browser's name, but not its languages.
	return r.Header["Accept-Language"] != nil || !slices.Contains([]string{"localhost", "127.0.0.1", "::1"}, hostOf(r))
}

func hostOf(r *http.Request) string {
	return strings.TrimSuffix(strings.ToLower((&url.URL{Host: r.Host}).Hostname()), ".")
}
