package pgdb

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/config"
	"github.com/queenmq/queen/services/internal/testing/configtest"
)

// loadSettings loads settings that are NAME=value, separated by spaces.
func loadSettings(t *testing.T, settings string) (c Config, err error) {
	t.Helper()
	var pairs []string
	for setting := range strings.FieldsSeq(settings) {
		name, value, _ := strings.Cut(setting, "=")
		pairs = append(pairs, name, value)
	}
	configtest.Environment(t, nil, pairs...)
	return c, config.Load(&c)
}

func TestWhenAConnectionUsesTLS(t *testing.T) {
	const local, remote = "PG_URL=postgres://u@127.0.0.1:5432/d", "PG_URL=postgres://u@db/d"
	for settings, want := range map[string]string{
		"":            trustPlaintext,
		local:         trustPlaintext,
		"PG_HOST=::1": trustPlaintext,
		"PG_URL=postgres://u@localhost,[::1]:5433/d":   trustPlaintext,
		"PG_HOST=/run/postgresql PGSSLMODE=require":    trustPlaintext,
		remote + "?sslmode=disable":                    trustPlaintext,
		remote + "?sslmode=disable PGSSLMODE=require":  trustPlaintext,
		remote + " PGSSLMODE=disable PGSSLCERT=/other": trustPlaintext,
		"PG_HOST=db PG_USE_SSL=false":                  trustPlaintext,

		remote:                               trustAny,
		"PG_HOST=db":                         trustAny,
		"PG_HOST=10.0.0.7 PG_USE_SSL=":       trustAny,
		"PG_URL=postgres://u@localhost,db/d": trustAny,
		local + "?host=db":                   trustAny,
		local + "?sslnegotiation=direct":     trustAny,
		local + "?channel_binding=require":   trustAny,
		local + " PGSSLNEGOTIATION=direct":   trustAny,
		local + " PGSSLMODE=require":         trustAny,
		"PG_SSL_REJECT_UNAUTHORIZED=false":   trustAny,

		local + " PGSSLMODE=verify-full":         trustSystem,
		local + " PGSSLROOTCERT=system":          trustSystem,
		"PG_SSL_REJECT_UNAUTHORIZED=true":        trustSystem,
		"PG_USE_SSL=false PGSSLMODE=verify-full": trustSystem,
		"PG_USE_SSL=true PGSSLMODE=disable":      trustSystem,
	} {
		t.Run(settings, func(t *testing.T) {
			c, err := loadSettings(t, settings)
			require.NoError(t, err)
			trust, _ := c.trust()
			require.Equal(t, want, trust)
			conn, err := c.connConfig()
			require.NoError(t, err)
			for _, host := range hostsOf(&conn.Config) {
				require.Equal(t, want == trustPlaintext, host.TLSConfig == nil)
				require.Equal(t, want == trustSystem, host.TLSConfig != nil && !host.TLSConfig.InsecureSkipVerify)
			}
		})
	}
}

func TestSettingsOfTLSThatWouldHaveNoEffectAreRejected(t *testing.T) {
	for settings, want := range map[string]string{
		"PGSSLMODE=prefer":     `PGSSLMODE="prefer": disable or require or verify-ca or verify-full is allowed`,
		"PGSSLMODE=verify_ful": `PGSSLMODE="verify_ful"`,
		"PGSSLCRL=/crl.pem":    `"PGSSLCRL" is not a setting`,
		"PG_URL=postgres://u@db/d?sslmode=disable&sslcert=/c&sslkey=/k":    "with a client certificate",
		"PG_URL=postgres://u@db/d?sslmode=disable&channel_binding=require": "channel_binding=require only an sslmode of require",
	} {
		t.Run(settings, func(t *testing.T) {
			_, err := loadSettings(t, settings)
			require.ErrorContains(t, err, want)
		})
	}
}

func TestFieldsMayHoldAnyCharacter(t *testing.T) {
	t.Parallel()
	const text = "a b+c@d/e?f&g=h%41,é'"
	conn, err := Config{Host: "localhost", Port: 5432, User: text, Password: text, Database: text}.connConfig()
	require.NoError(t, err)
	require.Equal(t, []string{text, text, text}, []string{conn.User, conn.Password, conn.Database})
}
