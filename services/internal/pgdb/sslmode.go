package pgdb

import (
	"cmp"
	"errors"
	"net/url"
	"slices"
	"strings"

	"github.com/queenmq/queen/services/internal/config"
)

// Supported values of sslmode. prefer and allow are not supported, because they let a man in the
// middle turn encryption off.
const (
	modeDisable    = "disable"
	modeRequire    = "require"
	modeVerifyCA   = "verify-ca"
	modeVerifyFull = "verify-full"
)

// modes lists them from the weakest to the strongest.
var modes = []string{modeDisable, modeRequire, modeVerifyCA, modeVerifyFull}

// rootsSystem as sslrootcert trusts the authorities of the operating system.
const rootsSystem = "system"

// Libpq holds those variables of libpq that protect a connection. Each applies unless the URL has its parameter.
type Libpq struct {
	Mode           string        `envconfig:"PGSSLMODE" allowed:"disable,require,verify-ca,verify-full"`
	RootCert       string        `envconfig:"PGSSLROOTCERT"`
	Cert           string        `envconfig:"PGSSLCERT"`
	Key            string        `envconfig:"PGSSLKEY"`
	KeyPassword    config.Secret `envconfig:"PGSSLPASSWORD"`
	Negotiation    string        `envconfig:"PGSSLNEGOTIATION"`
	ChannelBinding string        `envconfig:"PGCHANNELBINDING"`
	RequireAuth    string        `envconfig:"PGREQUIREAUTH"`
}

// complete adds the variables to s, apart from those that it has or switches off.
func (l Libpq) complete(s settings) {
	add := func(name, value string) { s.params[name] = cmp.Or(s.params[name], value) }
	add(paramRequireAuth, l.RequireAuth)
	// As in libpq, a connection without TLS does not use the others.
	if s.allHosts(isSocket) {
		return
	}
	if add(paramMode, l.Mode); s.params[paramMode] != modeDisable {
		add(paramRoots, l.RootCert)
		add(paramCert, l.Cert)
		add(paramKey, l.Key)
		add(paramKeyPassword, l.KeyPassword.Reveal())
		add(paramNegotiation, l.Negotiation)
		add(paramBinding, l.ChannelBinding)
	}
}

// fieldsMode returns the sslmode that PG_USE_SSL stands for, or "" if it is unset or PGSSLMODE asks for more.
func (c Config) fieldsMode() string {
	var mode string
	switch {
	case c.UseSSL && (c.SSLVerify || c.hasRoots()):
		mode = modeVerifyFull
	case c.UseSSL:
		mode = modeRequire
	case c.NoSSL:
		mode = modeDisable
	}
	if slices.Index(modes, c.Libpq.Mode) > slices.Index(modes, mode) {
		return ""
	}
	return mode
}

// sslMode returns the effective sslmode. Without one, a certificate authority means verify-full. Any other
// setting of TLS, or a host beyond this machine, means require.
func (c Config) sslMode(s settings) (string, error) {
	params := s.params
	mode, roots := params[paramMode], params[paramRoots]
	authority := roots != "" || c.hasRoots()
	needsTLS := params[paramCert] != "" || c.SSLCertFile != "" || params[paramNegotiation] == "direct" || params[paramBinding] == "require"
	switch {
	case roots != "" && c.hasRoots():
		return "", c.urlError("either sslrootcert or " + rootsVariable)
	case mode == modeDisable && authority:
		return "", c.urlError("no sslmode=disable with sslrootcert or " + rootsVariable)
	case mode == modeDisable && needsTLS:
		return "", c.urlError("with a client certificate, sslnegotiation=direct or channel_binding=require only an sslmode of require, verify-ca or verify-full")
	case roots == rootsSystem && mode != "" && mode != modeVerifyFull:
		return "", c.urlError("with sslrootcert=system only sslmode=verify-full")
	case mode == modeVerifyCA && !authority:
		return "", c.urlError("sslmode=verify-ca only with sslrootcert or " + rootsVariable)
	case (mode != "" && mode != modeDisable || authority || needsTLS) && slices.ContainsFunc(s.hosts(), isSocket):
		return "", c.urlError("with the folder of a socket only sslmode=disable")
	case mode == "" && authority:
		return modeVerifyFull, nil
	case mode == "" && (needsTLS || !s.allHosts(isLocal) || params[paramKey] != "" || params[paramNegotiation] != ""):
		return modeRequire, nil
	case mode == modeRequire && authority:
		return modeVerifyCA, nil // as in libpq
	}
	return cmp.Or(mode, modeDisable), nil
}

func (s settings) allHosts(is func(host string) bool) bool {
	return !slices.ContainsFunc(s.hosts(), func(host string) bool { return !is(host) })
}

// isLocal reports whether a host, which may have a port, is on this machine.
func isLocal(host string) bool {
	return isSocket(host) || config.IsLoopback(host) || config.IsLoopback((&url.URL{Host: host}).Hostname())
}

// ErrNoTLS explains an error for which RefusedTLS is true.
var ErrNoTLS = errors.New("it offers no TLS, so switch TLS on there, or set sslmode=disable in the URL " +
	"(without a URL, PG_USE_SSL=false) to send the password and all messages in the clear")

// RefusedTLS reports whether a connection failed because the server has no TLS. The driver has no type for that.
func RefusedTLS(err error) bool {
	return err != nil && strings.Contains(err.Error(), "server refused TLS connection")
}
