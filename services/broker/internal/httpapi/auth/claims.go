package auth

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"
	"unicode"

	"github.com/go-jose/go-jose/v4/json"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/internal/store"
)

// MaxSubjectBytes limits the claim sub, which is stored with every message.
const MaxSubjectBytes = 1024

const (
	textBadClaims = "Invalid token claims"
	clientIDClaim = "client_id"
	// These claims limit a token even if no setting names them.
	defaultQueuesClaim = "queues"
	defaultTenantClaim = "tenant"
)

// claims is the payload of a token.
type claims map[string]json.RawMessage

// read decodes a claim. It leaves into unchanged if the claim is absent or null.
func (c claims) read(name string, into any) error {
	if text := c[name]; text != nil && string(text) != "null" {
		return json.Unmarshal(text, into)
	}
	return nil
}

// find returns the value at a path of member names that are joined by dots. Names can contain dots
// themselves, as in kubernetes.io.namespace, so the longest name is tried first at each level.
func (c claims) find(path string) (value any, found bool) {
	if _, ok := c[path]; ok && path != "" {
		_ = c.read(path, &value) // a value that cannot be read grants nothing
		return value, true
	}
	for dot := strings.LastIndexByte(path, '.'); dot > 0 && !found; dot = strings.LastIndexByte(path[:dot], '.') {
		var inner claims
		if c.read(path[:dot], &inner) == nil && inner != nil {
			value, found = inner.find(path[dot+1:])
		}
	}
	return value, found
}

// scopeClaim matches the claims in which spaces separate values. Other claims are not split, or the
// role "shop admin" would include the role "admin".
var scopeClaim = regexp.MustCompile(`(^|[./:])(scope|scopes|scp)$`)

// values returns the elements of the array at a path, or else the value there and its scopes.
func (c claims) values(path string) []any {
	value, _ := c.find(path)
	if list, ok := value.([]any); ok {
		return list
	}
	values := []any{value}
	if text, ok := value.(string); ok && scopeClaim.MatchString(path) {
		for scope := range strings.SplitSeq(text, " ") {
			values = append(values, scope)
		}
	}
	return values
}

// caller checks the verified payload of a token and returns its caller.
func (c Config) caller(payload []byte, now time.Time) (*entry.Caller, error) {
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
	if id, _ := all.find(clientIDClaim); c.ClientID != "" && !c.ClientID.matches(id) {
		return nil, unauthenticated("Invalid token client", "the claim client_id must name an accepted client; ID tokens do not have it")
	}
	caller := &entry.Caller{Roles: c.rolesOf(all.values(c.RolesClaim)...) | c.rolesOf(all.values(c.RolesArrayClaim)...), Tenant: store.DefaultTenant()}
	if standard.Expiry != nil {
		caller.Expires = standard.Expiry.Time()
		caller.AcceptedUntil = caller.Expires.Add(c.skew())
	}
	var err error
	if caller.Subject, err = subjectOf(all); err != nil {
		return nil, err
	}
	if caller.Queues, err = c.queuesOf(all); err != nil {
		return nil, unauthenticated(textBadClaims, fmt.Sprintf("the claim %q: %v", c.queuesClaim(), err))
	}
	if _, named := all.find(defaultTenantClaim); named || c.TenantClaim != "" {
		if caller.Tenant, err = c.tenantOf(all); err != nil {
			return nil, err
		}
		caller.TenantInToken = true
	}
	return caller, nil
}

func (c Config) queuesClaim() string { return cmp.Or(c.QueuesClaim, defaultQueuesClaim) }

// queuesOf returns the queues to which a token is limited. Null is an error, because an issuer may write it for none.
func (c Config) queuesOf(all claims) (*entry.QueueList, error) {
	switch _, found := all.find(c.queuesClaim()); {
	case !found && c.QueuesClaim == "":
		return nil, nil //nolint:nilnil // all queues
	case !found:
		return nil, errors.New(`JWT_QUEUES_CLAIM requires it, with the token's queues or "*" for all`)
	}
	var entries []string
	for _, value := range all.values(c.queuesClaim()) {
		text, ok := value.(string)
		if !ok {
			return nil, errors.New("it must be a string or an array of strings")
		}
		entries = append(entries, text)
	}
	return entry.ParseQueueList(entries)
}

func (c Config) checkStandard(standard jwt.Claims, now time.Time) error {
	expected := jwt.Expected{Issuer: c.Issuer, Time: now}
	if c.Audience != "" {
		expected.AnyAudience = jwt.Audience{c.Audience}
	} else if len(standard.Audience) > 0 && c.RejectsAudiences() {
		return unauthenticated("Invalid token audience", "the token names an audience, and the broker has no JWT_AUDIENCE")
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

// rolesOf returns the roles that values of a role claim grant.
func (c Config) rolesOf(values ...any) entry.Roles {
	var roles entry.Roles
	for _, r := range c.roles() {
		if r.values.matches(values...) {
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
