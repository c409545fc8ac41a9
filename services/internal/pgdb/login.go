package pgdb

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
)

const (
	classAuthorization = "28"
	codeProtocol       = "08P01" // PgBouncer rejects a login with this code
)

// loginRejected reports whether a connection failed because of a password, a privilege or a
// certificate. With several hosts, one such error among theirs is enough.
func loginRejected(err error) bool {
	if errors.Is(err, errCredentials) || RefusedTLS(err) {
		return true
	}
	switch e := err.(type) { //nolint:errorlint // errors.As would stop at the error of the first host
	case *pgconn.PgError:
		return strings.HasPrefix(e.Code, classAuthorization) || e.Code == codePrivilege ||
			e.Code == codeProtocol && strings.HasSuffix(e.Message, "authentication failed")
	case *tls.CertificateVerificationError, x509.UnknownAuthorityError, x509.CertificateInvalidError:
		return true
	case *net.OpError:
		return e.Op == "remote error" // a TLS alert
	case interface{ Unwrap() []error }:
		return slices.ContainsFunc(e.Unwrap(), loginRejected)
	case interface{ Unwrap() error }:
		return loginRejected(e.Unwrap())
	}
	return false
}

// LoginFailing reports whether the last attempt to connect failed because of a password, a privilege
// or a certificate. Open connections are not affected by that.
func (db *DB) LoginFailing() bool { return db.tracker.loginErr.Load() != nil }

// noteLogin records the result of an attempt to connect. Other failures say nothing about logins.
func (t *tracker) noteLogin(err error) {
	if err == nil {
		t.loginErr.Store(nil)
	} else if loginRejected(err) {
		t.loginErr.Store(&err)
	}
}
