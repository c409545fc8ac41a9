package config_test

import (
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/config"
)

const (
	withSecret   = "JWT_SECRET=0123456789abcdef0123456789abcdef "
	withProvider = "JWT_JWKS_URL=https://login.example/keys JWT_AUDIENCE=queen "
)

// loadToServe loads settings, which are NAME=value separated by spaces, as a broker does before it listens.
func loadToServe(t *testing.T, settings string) (*config.Config, error) {
	t.Helper()
	var pairs []string
	for setting := range strings.FieldsSeq(settings) {
		name, value, _ := strings.Cut(setting, "=")
		pairs = append(pairs, name, value)
	}
	cleanEnv(t, pairs...)
	cfg, err := config.Load()
	if err != nil {
		return nil, err
	}
	return cfg, cfg.CheckAccess()
}

func TestWhereABrokerListensAndWhetherItNeedsTokens(t *testing.T) {
	for settings, want := range map[string]struct {
		address string
		tokens  bool
	}{
		"":                              {"127.0.0.1", false},
		"JWT_ENABLED= QUEEN_BIND_ADDR=": {"127.0.0.1", false},
		"QUEEN_BIND_ADDR=::1":           {"::1", false},
		"QUEEN_BIND_ADDR=localhost":     {"localhost", false},
		"JWT_ENABLED=false":             {"0.0.0.0", false},
		"JWT_ENABLED=off JWT_SECRET= JWT_CLOCK_SKEW=5":          {"0.0.0.0", false},
		"QUEEN_TENANCY_HEADER=true QUEEN_KV_TRUSTED_PROXY=true": {"0.0.0.0", false},
		withSecret:                  {"0.0.0.0", true},
		withSecret + "JWT_ENABLED=": {"0.0.0.0", true},
		withProvider:                {"0.0.0.0", true},
	} {
		t.Run(settings, func(t *testing.T) {
			cfg, err := loadToServe(t, settings)
			require.NoError(t, err)
			require.Equal(t, want.address, cfg.Server.BindAddr)
			require.Equal(t, want.address, cfg.Mesh.BindAddr)
			require.Equal(t, want.tokens, cfg.Security.Enabled)
			require.Equal(t, want.tokens, cfg.APIGuard() == nil)
		})
	}
}

func TestSecuritySettingsThatAreHalfSetStopTheStart(t *testing.T) {
	const open = "set JWT_SECRET to the output of `openssl rand -hex 32` to require tokens, or JWT_ENABLED=false"
	for settings, want := range map[string]string{
		"QUEEN_BIND_ADDR=0.0.0.0":                                       open,
		"QUEEN_BIND_ADDR=:: JWT_ENABLED=":                               open,
		"QUEEN_BIND_ADDR=queen.example":                                 open,
		"QUEEN_BIND_ADDR=0.0.0.0 QUEEN_KV_TRUSTED_PROXY=true":           open,
		"JWT_ENABLED=ture":                                              `JWT_ENABLED="ture"`,
		"JWT_SECRET=":                                                   "JWT_SECRET switches tokens on, but there is no key",
		"JWT_ISSUER=https://login.example":                              "JWT_ISSUER switches tokens on, but there is no key",
		"JWT_TENANT_CLAIM=tenant":                                       "JWT_TENANT_CLAIM switches tokens on, but there is no key",
		withSecret + "JWT_ENABLED=false":                                "JWT_ENABLED=false contradicts a key",
		"JWT_JWKS_URL=https://login.example/keys JWT_AUDIENCE=":         "JWT_JWKS_URL needs JWT_AUDIENCE",
		withProvider + "JWT_ROLE_READ_ONLY=viewer JWT_ROLE_WRITE_ONLY=": "set JWT_ROLE_ADMIN, JWT_ROLE_READ_WRITE to",
		withSecret + "QUEEN_SQS_PORT=9324":                              "QUEEN_SQS_KEYS_FILE is required",
		withSecret + "JWT_TENANT_CLAIM=":                                "JWT_TENANT_CLAIM is empty",
		withSecret + "JWT_AUDIENCE=":                                    "JWT_AUDIENCE is empty",
		withSecret + "QUEEN_TLS_CERT= QUEEN_TLS_KEY=":                   "QUEEN_TLS_CERT is empty",
		"QUEEN_TLS_CERT=/c QUEEN_TLS_KEY=/k QUEEN_TLS_CLIENT_CA=":       "QUEEN_TLS_CLIENT_CA is empty",
		"QUEEN_SQS_PORT=9324 QUEEN_SQS_KEYS_FILE=":                      "QUEEN_SQS_KEYS_FILE is empty",
	} {
		t.Run(settings, func(t *testing.T) {
			_, err := loadToServe(t, settings)
			require.ErrorContains(t, err, want)
		})
	}
}

func TestAProviderFillsOnlyTheRoleClaimThatIsNamed(t *testing.T) {
	cfg, err := loadToServe(t, withProvider+"JWT_ROLES_ARRAY_CLAIM=permissions")
	require.NoError(t, err)
	require.Equal(t, []string{"", "permissions"}, []string{cfg.Security.RolesClaim, cfg.Security.RolesArrayClaim})
}

func TestANearMissOfASecurityVariableStopsTheStart(t *testing.T) {
	for name, meant := range map[string]string{
		"JWT_ENABLE": "JWT_ENABLED", "jwt_secret": "JWT_SECRET", "JTW_SECRET": "JWT_SECRET", "QUEEN_JWT_SECRET": "JWT_SECRET",
		"JWT_SECRET_FILE": "JWT_SECRET", "JWKS_URL": "JWT_JWKS_URL", "JWT_QUEUE_CLAIM": "JWT_QUEUES_CLAIM", "JWT_TENANT_CLAIMS": "JWT_TENANT_CLAIM",
		"QUEEN_AUTH_ENABLED": "JWT_ENABLED", "QUEEN_TENANT_HEADER": "QUEEN_TENANCY_HEADER", "QUEEN_TLS_CLIENTCA": "QUEEN_TLS_CLIENT_CA",
		"QUEEN_TSL_CERT": "QUEEN_TLS_CERT", "TLS_CERT": "QUEEN_TLS_CERT", "QUEEN_SQS_KEY_FILE": "QUEEN_SQS_KEYS_FILE",
		"QUEEN_ENCRYPTION_KEY_FILE": "QUEEN_ENCRYPTION_KEY", "QUEEN_ECNRYPTION_KEY": "QUEEN_ENCRYPTION_KEY", "QUEEN_QUEUE_DEFAULT": "QUEEN_QUEUE_DEFAULTS",
		"QUEEN_SYNC_SECRETS": "QUEEN_SYNC_SECRET", "QUEEN_BIND_ADDRESS": "QUEEN_BIND_ADDR", "QUEEN_ALLOWED_HOST": "QUEEN_ALLOWED_HOSTS",
		"QUEEN_TLS_CERT_FILE": "QUEEN_TLS_CERT", "QUEEN_SSL_KEY": "QUEEN_TLS_KEY", "QUEEN_MESH_SECRET": "QUEEN_SYNC_SECRET", "JWT_TENANT": "JWT_TENANT_CLAIM",
		"\ufeffJWT_SECRET": "JWT_SECRET", "PG_SSLMODE": "PGSSLMODE", "PG_USE_SLL": "PG_USE_SSL",
	} {
		t.Run(name, func(t *testing.T) {
			_, err := loadToServe(t, name+"=sesame")
			require.ErrorContains(t, err, strconv.QuoteToASCII(name)+" is not a setting, but resembles the security setting "+meant+":")
			require.NotContains(t, err.Error(), "sesame")
		})
	}
}

func TestTheVariablesOfOtherProgramsAreNoNearMisses(t *testing.T) {
	_, err := loadToServe(t, "QUEEN_TOKEN=x QUEEN_URL=x QUEEN_SERVER=x QUEEN_CA_CERT=x QUEEN_CLIENT_CERT=x QUEEN_CLIENT_KEY=x QUEEN_TENANT=x "+
		"QUEEN_SWEEPER_LEASE_MS=1 ALLOWED_HOSTS=x SSL_CERT_FILE=x PGHOST=x PGUSER=x PGDATA=x JWT_ENABLE= JWT_SERVICE_HOST=10.0.0.1 JWT_PORT=tcp://10.0.0.1:80")
	require.NoError(t, err)
}
