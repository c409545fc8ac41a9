package pgdb

import (
	"context"
	"log/slog"

	"github.com/queenmq/queen/services/internal/logging"
)

// Trust modes, which describe how the server's certificate is verified.
const (
	trustPlaintext = "plaintext"
	trustSupplied  = "supplied-ca"
	trustAny       = "accept-any"
	trustSystem    = "system-roots"
)

const variableVerify = "PG_SSL_REJECT_UNAUTHORIZED"

func (c Config) trust() (name string, verified bool) {
	t, _ := c.parseURL() // the configuration is valid
	switch {
	case t.mode == modeDisable:
		return trustPlaintext, false
	case c.hasRoots() || t.roots != "" && t.roots != rootsSystem:
		return trustSupplied, true
	case t.mode == modeRequire:
		return trustAny, false
	}
	return trustSystem, true
}

// TrustAttrs returns log attributes for the trust mode and, if a URL is set, its hosts.
func (c Config) TrustAttrs() []slog.Attr {
	trust, verified := c.trust()
	attrs := []slog.Attr{slog.String(logging.KeySSLTrust, trust), slog.Bool(logging.KeySSLVerified, verified)}
	if c.URL != "" {
		attrs = append(attrs, slog.String(logging.KeyAddr, c.Address()))
	}
	return attrs
}

// WarnTrust warns about TLS settings that are probably unintended.
func (c Config) WarnTrust(ctx context.Context, log *slog.Logger) {
	trust, _ := c.trust()
	switch {
	case trust == trustAny:
		variable := variableVerify
		if c.URL != "" {
			variable = urlVariable // sslmode=require, or none
		} else if !c.UseSSL {
			variable = "PG_USE_SSL"
		}
		log.WarnContext(ctx, "any certificate of PostgreSQL is accepted", slog.String(logging.KeyVariable, variable),
			slog.String(logging.KeyReason, "only sslmode=verify-full or verify-ca checks it"))
	case trust == trustSupplied && !c.SSLVerify:
		log.WarnContext(ctx, "certificates are verified against the given CA in spite of this variable",
			slog.String(logging.KeyVariable, variableVerify))
	}
}
