package auth

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	env "github.com/queenmq/queen/services/internal/config"
)

// MinSecretBytes is the shortest HMAC secret that is accepted without JWT_ALLOW_WEAK_SECRET. One
// token is enough to guess a short secret offline.
const MinSecretBytes = 32

// Config holds the settings of authentication and tenancy.
type Config struct {
	// Enabled is also set by any other setting of tokens. Disabled is set if the variable is false.
	Enabled  bool `envconfig:"JWT_ENABLED"`
	Disabled bool `ignored:"true"`
	// Algorithm selects the accepted algorithms; see Config.algorithms.
	Algorithm       string     `envconfig:"JWT_ALGORITHM" default:"HS256" allowed:"hs256,hs384,hs512,rs256,rs384,rs512,ps256,ps384,ps512,es256,es384,eddsa,auto"`
	Secret          env.Secret `envconfig:"JWT_SECRET"`
	AllowWeakSecret bool       `envconfig:"JWT_ALLOW_WEAK_SECRET" default:"false"`
	// PublicKey holds one or more PEM blocks. If it is set, JWKSURL is not used.
	PublicKey          string        `envconfig:"JWT_PUBLIC_KEY"`
	JWKSURL            Endpoint      `envconfig:"JWT_JWKS_URL"`
	JWKSRefreshSeconds int           `envconfig:"JWT_JWKS_REFRESH_INTERVAL" default:"3600" between:"1,604_800"`
	JWKSTimeout        time.Duration `envconfig:"JWT_JWKS_TIMEOUT_MS" default:"5000" between:"1,60_000"`
	// JWKSCACert is the path of the PEM certificates that the endpoint's certificate must chain to.
	JWKSCACert string `envconfig:"JWT_JWKS_CA_CERT"`

	Issuer      string `envconfig:"JWT_ISSUER"`
	Audience    string `envconfig:"JWT_AUDIENCE"`
	SkewSeconds int    `envconfig:"JWT_CLOCK_SKEW" default:"30" between:"0,86_400"`
	// ClientID holds the accepted values of the claim client_id, for issuers that set no audience.
	ClientID Values `envconfig:"JWT_CLIENT_ID"`
	// SkipPaths lists paths that need no token. An entry that ends in a slash is a prefix.
	SkipPaths string `envconfig:"JWT_SKIP_PATHS" default:"/health,/metrics,/"`

	RolesClaim      string `envconfig:"JWT_ROLES_CLAIM" default:"role"`
	RolesArrayClaim string `envconfig:"JWT_ROLES_ARRAY_CLAIM" default:"roles"`
	RoleAdmin       Values `envconfig:"JWT_ROLE_ADMIN" default:"admin"`
	RoleReadWrite   Values `envconfig:"JWT_ROLE_READ_WRITE" default:"read-write"`
	RoleReadOnly    Values `envconfig:"JWT_ROLE_READ_ONLY" default:"read-only"`
	RoleWriteOnly   Values `envconfig:"JWT_ROLE_WRITE_ONLY" default:"write-only"`

	// QueuesClaim names the claim that limits a caller to some queues, and makes it required. If it is
	// empty, the claim is queues, and a token without it has all.
	QueuesClaim string `envconfig:"JWT_QUEUES_CLAIM"`

	// TenantClaim names the claim that holds the caller's tenant, and switches tenancy on.
	TenantClaim string `envconfig:"JWT_TENANT_CLAIM"`
	// TenantFromName says that the claim holds a name, from which the tenant's UUID is derived.
	// DefaultTenantName is then the name that stands for the default tenant.
	TenantFromName    bool   `envconfig:"JWT_TENANT_FROM_NAME" default:"false"`
	DefaultTenantName string `envconfig:"JWT_DEFAULT_TENANT_NAME"`
	// TenantHeader takes the tenant from a header instead. It requires TrustedProxy, the operator's
	// statement that only a proxy which sets this header can reach the broker.
	TenantHeader bool `envconfig:"QUEEN_TENANCY_HEADER" default:"false"`
	TrustedProxy bool `envconfig:"QUEEN_KV_TRUSTED_PROXY" default:"false"`
}

// Endpoint is a URL that is printed without its credentials and its query.
type Endpoint string

func (e Endpoint) String() string {
	u, err := e.parse()
	if err != nil {
		return "(not a URL)"
	}
	u.User, u.RawQuery = nil, ""
	return u.String()
}

func (e Endpoint) parse() (*url.URL, error) { return url.Parse(strings.TrimSpace(string(e))) }

// Resolve switches tokens on if anything about them is set, and chooses the defaults that depend on the keys.
func (c *Config) Resolve() {
	c.Disabled = env.Given("JWT_ENABLED") && !c.Enabled
	c.Enabled = c.Enabled || !c.Disabled && c.firstSetting() != ""
	if c.Secret == "" && c.hasKey() && !env.Given("JWT_ALGORITHM") {
		c.Algorithm = algorithmAuto
	}
	// A provider also fills the default claims, with the roles of other applications.
	if one, many := env.Given("JWT_ROLES_CLAIM"), env.Given("JWT_ROLES_ARRAY_CLAIM"); c.usesJWKS() && one && !many {
		c.RolesArrayClaim = ""
	} else if c.usesJWKS() && many && !one {
		c.RolesClaim = ""
	}
	// The algorithm is read in any letter case.
	for _, alg := range allAlgorithms() {
		if strings.EqualFold(c.Algorithm, string(alg)) {
			c.Algorithm = string(alg)
		}
	}
}

// firstSetting returns the name of a variable of tokens that is set, or "". An empty key counts, because it is
// what a failed substitution leaves.
func (c *Config) firstSetting() string {
	for _, variable := range env.Values(c) {
		_, present := os.LookupEnv(variable.Key)
		isKey := slices.Contains([]string{"JWT_SECRET", "JWT_PUBLIC_KEY", "JWT_JWKS_URL"}, variable.Key)
		if strings.HasPrefix(variable.Key, "JWT_") && env.Given(variable.Key) || isKey && present {
			return variable.Key
		}
	}
	return ""
}

func (c Config) hasKey() bool {
	return c.Secret != "" || strings.TrimSpace(c.PublicKey) != "" || c.JWKSURL != ""
}

// RejectsAudiences reports whether no token may name an audience. A public key may be that of a provider, which also signs
// for other applications.
func (c Config) RejectsAudiences() bool {
	return strings.TrimSpace(c.PublicKey) != "" && c.Audience == "" && c.ClientID == ""
}

// Tenancy reports whether requests can belong to other tenants than the default one.
func (c Config) Tenancy() bool { return c.TenantHeader || c.TenantClaim != "" }

func (c Config) skew() time.Duration { return time.Duration(c.SkewSeconds) * time.Second }

// usesJWKS reports whether public keys come from the JWKS endpoint.
func (c Config) usesJWKS() bool { return c.JWKSURL != "" && strings.TrimSpace(c.PublicKey) == "" }

func (c Config) skipPaths() []string {
	var paths []string
	for path := range strings.SplitSeq(c.SkipPaths, ",") {
		if path = strings.TrimSpace(path); path != "" {
			paths = append(paths, path)
		}
	}
	return paths
}

// Validate rejects settings that are unsafe, or under which no token could be accepted.
func (c Config) Validate() error {
	var problems []error
	if c.TenantHeader && !c.TrustedProxy {
		problems = append(problems, &env.ValueError{
			Name: "QUEEN_KV_TRUSTED_PROXY", Value: "false", Allowed: "with QUEEN_TENANCY_HEADER only true (a proxy must set the tenant)",
		})
	}
	if c.TenantFromName && c.TenantClaim == "" {
		problems = append(problems, errors.New("JWT_TENANT_FROM_NAME=true needs JWT_TENANT_CLAIM"))
	}
	if c.DefaultTenantName != "" && !c.TenantFromName {
		problems = append(problems, errors.New("JWT_DEFAULT_TENANT_NAME needs JWT_TENANT_FROM_NAME=true"))
	}
	if c.ClientID != "" && (len(c.ClientID.list()) == 0 || c.ClientID.resemblesList()) {
		problems = append(problems, &env.ValueError{Name: "JWT_CLIENT_ID", Value: string(c.ClientID), Allowed: `one id, or a JSON array of ids such as ["a","b"],`})
	}
	if !c.Enabled {
		if c.hasKey() {
			problems = append(problems, errors.New("JWT_ENABLED=false contradicts a key for tokens: unset JWT_ENABLED to require tokens, "+
				"or unset JWT_SECRET, JWT_PUBLIC_KEY and JWT_JWKS_URL to serve anyone"))
		}
		if c.TenantClaim != "" {
			problems = append(problems, &env.ValueError{Name: "JWT_ENABLED", Value: "false", Allowed: "with JWT_TENANT_CLAIM only true"})
		}
		if c.QueuesClaim != "" {
			problems = append(problems, &env.ValueError{Name: "JWT_ENABLED", Value: "false", Allowed: "with JWT_QUEUES_CLAIM only true"})
		}
		return errors.Join(problems...)
	}
	if i := slices.IndexFunc(c.skipPaths(), func(path string) bool { return path[0] != '/' }); i >= 0 {
		problems = append(problems, &env.ValueError{Name: "JWT_SKIP_PATHS", Value: c.skipPaths()[i], Allowed: "a comma-separated list of paths that begin with /"})
	}
	if u, err := c.JWKSURL.parse(); c.JWKSURL != "" && (err != nil || u.Host == "" || u.Scheme != "https" && u.Scheme != "http") {
		problems = append(problems, &env.ValueError{Name: "JWT_JWKS_URL", Value: c.JWKSURL.String(), Allowed: "a URL that begins with https:// or http://"})
	}
	return errors.Join(append(problems,
		c.checkSecret(), c.checkKeys(), c.checkProvider(),
		env.RejectBlank("JWT_ISSUER", "JWT_AUDIENCE", "JWT_CLIENT_ID", "JWT_QUEUES_CLAIM", "JWT_TENANT_CLAIM"),
	)...)
}

func (c Config) checkSecret() error {
	var allowed string
	switch secret := c.Secret.Reveal(); {
	case strings.Contains(secret, "-----BEGIN"):
		// Anyone who has a public key could sign tokens if it were used as a secret.
		allowed = "only a random secret (a public key belongs in JWT_PUBLIC_KEY)"
	case secret != "" && len(secret) < MinSecretBytes && !c.AllowWeakSecret:
		allowed = fmt.Sprintf("without JWT_ALLOW_WEAK_SECRET=true only a secret of at least %d bytes", MinSecretBytes)
	default:
		return nil
	}
	return &env.ValueError{Name: "JWT_SECRET", Value: c.Secret.String(), Allowed: allowed}
}

// checkKeys checks that the public keys are readable and that some accepted algorithm has a key.
func (c Config) checkKeys() error {
	keys, err := parsePEM(c.PublicKey)
	switch {
	case err != nil:
		return fmt.Errorf("JWT_PUBLIC_KEY: %w", err)
	case len(c.usableAlgorithms(keys)) > 0:
		return nil
	case !c.hasKey():
		return fmt.Errorf("%s switches tokens on, but there is no key for them: set JWT_SECRET to the output of `openssl rand -hex 32` "+
			"(or set JWT_PUBLIC_KEY or JWT_JWKS_URL), or JWT_ENABLED=false to serve anyone on any address", cmp.Or(c.firstSetting(), "JWT_ENABLED"))
	case isHMAC(algorithm(c.Algorithm)):
		return fmt.Errorf("JWT_ALGORITHM=%s needs JWT_SECRET; for JWT_PUBLIC_KEY or JWT_JWKS_URL, set JWT_ALGORITHM to auto or to the keys' algorithm", c.Algorithm)
	}
	return fmt.Errorf("JWT_ALGORITHM=%s needs JWT_JWKS_URL, or a JWT_PUBLIC_KEY for that algorithm", c.Algorithm)
}

// checkProvider rejects the settings under which a provider's tokens for other applications would count.
func (c Config) checkProvider() error {
	if !c.usesJWKS() {
		return nil
	}
	var problems []error
	if strings.TrimSpace(c.Audience) == "" && c.ClientID == "" {
		problems = append(problems, errors.New("JWT_JWKS_URL needs JWT_AUDIENCE, the audience of the provider's tokens for Queen "+
			"(or JWT_CLIENT_ID if they have none), because its tokens for other applications would be accepted too"))
	}
	roles := []string{"JWT_ROLE_ADMIN", "JWT_ROLE_READ_WRITE", "JWT_ROLE_READ_ONLY", "JWT_ROLE_WRITE_ONLY"}
	unset := slices.DeleteFunc(slices.Clone(roles), func(name string) bool { _, present := os.LookupEnv(name); return present })
	if len(unset) > 0 && slices.ContainsFunc(roles, env.Given) {
		problems = append(problems, fmt.Errorf("with JWT_JWKS_URL, name all four roles or none, because a default name could be another application's role: "+
			"set %s to the provider's name, or to [] to grant it to nobody", strings.Join(unset, ", ")))
	}
	return errors.Join(problems...)
}
