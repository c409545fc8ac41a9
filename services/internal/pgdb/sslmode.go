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

// modes lists them from the weakest to the strongest, after the absence of one.
var modes = []string{"", modeDisable, modeRequire, modeVerifyCA, modeVerifyFull}

// rootsSystem as sslrootcert trusts the authorities of the operating system.
const rootsSystem = "system"

// Libpq holds those variables of libpq that protect a connection. Each applies unless the URL has its parameter.
type Libpq struct {
	Mode           string        `envconfig:"PGSSLMODE"`
	RootCert       string        `envconfig:"PGSSLROOTCERT"`
	Cert           string        `envconfig:"PGSSLCERT"`
	Key            string        `envconfig:"PGSSLKEY"`
	KeyPassword    config.Secret `envconfig:"PGSSLPASSWORD"`
	Negotiation    string        `envconfig:"PGSSLNEGOTIATION"`
	ChannelBinding string        `envconfig:"PGCHANNELBINDING"`
	RequireAuth    string        `envconfig:"PGREQUIREAUTH"`
}

// paramsBeside returns the variables as parameters, apart from those that a URL has or switches off.
func (l Libpq) paramsBeside(given map[string]string) map[string]string {
	params := map[string]string{paramRequireAuth: l.RequireAuth}
	// As in libpq, a connection without TLS does not use these.
	if cmp.Or(given[paramMode], l.Mode) != modeDisable && !allHosts(given, isSocket) {
		params = map[string]string{
			paramRoots: l.RootCert, paramCert: l.Cert, paramKey: l.Key, paramKeyPassword: l.KeyPassword.Reveal(),
			paramNegotiation: l.Negotiation, paramBinding: l.ChannelBinding, paramRequireAuth: l.RequireAuth,
		}
	}
	if !allHosts(given, isSocket) {
		params[paramMode] = l.Mode
	}
	for name, value := range params {
		if value == "" || given[name] != "" {
			delete(params, name)
		}
	}
	return params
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
func (c Config) sslMode(params map[string]string) (string, error) {
	mode, roots := params[paramMode], params[paramRoots]
	authority := roots != "" || c.hasRoots()
	needsTLS := params[paramCert] != "" || c.SSLCertFile != "" || params[paramNegotiation] == "direct" || params[paramBinding] == "require"
	switch {
	case roots != "" && c.hasRoots():
		return "", c.urlError("either sslrootcert or " + rootsVariable)
	case !slices.Contains(modes, mode) && mode == c.Libpq.Mode:
		return "", &config.ValueError{Name: "PGSSLMODE", Value: mode, Allowed: "disable, require, verify-ca or verify-full"}
	case !slices.Contains(modes, mode):
		return "", c.urlError("only an sslmode of disable, require, verify-ca or verify-full")
	case mode == modeDisable && authority:
		return "", c.urlError("no sslmode=disable with sslrootcert or " + rootsVariable)
	case mode == modeDisable && needsTLS:
		return "", c.urlError("with a client certificate, sslnegotiation=direct or channel_binding=require only an sslmode of require, verify-ca or verify-full")
	case roots == rootsSystem && mode != "" && mode != modeVerifyFull:
		return "", c.urlError("with sslrootcert=system only sslmode=verify-full")
	case mode == modeVerifyCA && !authority:
		return "", c.urlError("sslmode=verify-ca only with sslrootcert or " + rootsVariable)
	case (mode != "" && mode != modeDisable || authority || needsTLS) && slices.ContainsFunc(urlHosts(params), isSocket):
		return "", c.urlError("with the folder of a socket only sslmode=disable")
	case mode == "" && authority:
		return modeVerifyFull, nil
	case mode == "" && (needsTLS || !allHosts(params, isLocal) || params[paramKey] != "" || params[paramNegotiation] != ""):
		return modeRequire, nil
	case mode == modeRequire && authority:
		return modeVerifyCA, nil // as in libpq
	}
	return cmp.Or(mode, modeDisable), nil
}

func allHosts(params map[string]string, is func(host string) bool) bool {
	return !slices.ContainsFunc(urlHosts(params), func(host string) bool { return !is(host) })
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
