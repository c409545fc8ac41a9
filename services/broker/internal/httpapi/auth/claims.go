package auth

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/go-jose/go-jose/v4/json"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/queenmq/queen/pkg/store"
)

// MaxSubjectBytes limits the claim sub, which is stored with every message.
const MaxSubjectBytes = 1024

const textBadClaims = "Invalid token claims"

// claims is the payload of a token.
type claims map[string]json.RawMessage

// read decodes a claim. It leaves into unchanged if the claim is absent or null.
func (c claims) read(name string, into any) error {
	if text := c[name]; text != nil && string(text) != "null" {
		return json.Unmarshal(text, into)
	}
	return nil
}

// caller checks the verified payload of a token and returns its caller.
func (c Config) caller(payload []byte, now time.Time) (*Caller, error) {
	var all claims
	if err := json.Unmarshal(payload, &all); err != nil || all == nil {
		return nil, unauthenticated(textBadClaims, "the payload must be a JSON object without repeated members")
	}
	var standard jwt.Claims
	if errors.Join(all.read("iss", &standard.Issuer), all.read("aud", &standard.Audience),
		all.read("exp", &standard.Expiry), all.read("nbf", &standard.NotBefore), all.read("iat", &standard.IssuedAt)) != nil {
		return nil, unauthenticated(textBadClaims, "exp, nbf and iat must be numbers, iss a string, and aud a string or an array of strings")
	}
	if err := c.checkStandard(standard, now); err != nil {
		return nil, err
	}
	caller := &Caller{Roles: c.rolesOf(all), Tenant: store.DefaultTenant()}
	if standard.Expiry != nil {
		caller.Expires = standard.Expiry.Time()
		caller.acceptedUntil = caller.Expires.Add(c.skew())
	}
	var err error
	if caller.Subject, err = subjectOf(all); err != nil {
		return nil, err
	}
	if c.TenantClaim != "" {
		var text string
		_ = all.read(c.TenantClaim, &text) // any other type leaves text empty
		var ok bool
		if caller.Tenant, ok = ParseTenant(text); !ok {
			return nil, Forbid(fmt.Sprintf("the token must have the UUID of a tenant in its claim %q", c.TenantClaim))
		}
	}
	return caller, nil
}

func (c Config) checkStandard(standard jwt.Claims, now time.Time) error {
	expected := jwt.Expected{Issuer: c.Issuer, Time: now}
	if c.Audience != "" {
		expected.AnyAudience = jwt.Audience{c.Audience}
	}
	switch err := standard.ValidateWithLeeway(expected, c.skew()); {
	case err == nil:
		return nil
	case errors.Is(err, jwt.ErrExpired):
		return unauthenticated("Token has expired", "")
	case errors.Is(err, jwt.ErrNotValidYet):
		return unauthenticated("Token not yet valid", "")
	case errors.Is(err, jwt.ErrIssuedInTheFuture):
		return unauthenticated("Token issued in the future", "")
	case errors.Is(err, jwt.ErrInvalidIssuer):
		return unauthenticated("Invalid token issuer", "")
	case errors.Is(err, jwt.ErrInvalidAudience):
		return unauthenticated("Invalid token audience", "")
	}
	return unauthenticated(textBadClaims, "")
}

// rolesOf returns the known roles in the two role claims. Each may be a string or an array.
func (c Config) rolesOf(all claims) Roles {
	var values []any
	for _, name := range []string{c.RolesClaim, c.RolesArrayClaim} {
		var value any
		_ = all.read(name, &value) // it is valid JSON
		if list, ok := value.([]any); ok {
			values = append(values, list...)
		} else {
			values = append(values, value)
		}
	}
	var roles Roles
	for _, r := range c.roles() {
		if r.claim != "" && slices.Contains(values, any(r.claim)) {
			roles |= r.role
		}
	}
	return roles
}

// subjectOf returns the claim sub. Some issuers send a numeric user id, whose digits are used.
func subjectOf(all claims) (string, error) {
	var subject string
	if all.read("sub", &subject) != nil {
		subject = string(all["sub"])
		if strings.Trim(subject, "0123456789") != "" {
			return "", unauthenticated(textBadClaims, "sub must be a string")
		}
	}
	if err := checkSubject(subject); err != nil {
		return "", unauthenticated(textBadClaims, err.Error())
	}
	return subject, nil
}

func checkSubject(subject string) error {
	if len(subject) > MaxSubjectBytes || strings.ContainsFunc(subject, unicode.IsControl) {
		return fmt.Errorf("the subject may have at most %d bytes, and no control characters", MaxSubjectBytes)
	}
	return nil
}
