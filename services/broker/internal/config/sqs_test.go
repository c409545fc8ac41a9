package config_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/config"
)

func TestSQSVariablesAreValidated(t *testing.T) {
	for name, values := range map[string]map[string]bool{
		"QUEEN_SQS_PORT": {"-1": false, "0": true, "65535": true, "65536": false, "6632": false},
		"QUEEN_SQS_URL": {
			"https://sqs.example.com/": true, "http://[::1]:9324": true,
			"sqs.example.com:9324": false, "ftp://a": false, "http://:1": false, "http://a/b": false, "http://a?b": false, "http://u:hidden@a": false,
		},
		"QUEEN_SQS_REGION":    {strings.Repeat("a", 63): true, strings.Repeat("a", 64): false, "": false, "eu:west": false},
		"QUEEN_SQS_KEYS_FILE": {"/etc/queen/keys.json": true, `[{"secretAccessKey":"hidden"}]`: false},
	} {
		for value, allowed := range values {
			cleanEnv(t, name, value)
			if _, err := config.Load(); allowed {
				require.NoError(t, err, value)
			} else {
				require.ErrorContains(t, err, name, value)
				require.NotContains(t, err.Error(), "hidden")
			}
		}
	}
}

func TestSQSNeedsKeysWithAuthenticationOrTenancy(t *testing.T) {
	for _, secured := range [][]string{{"JWT_ENABLED", "true", "JWT_SECRET", strings.Repeat("s", 32)}, {"QUEEN_TENANCY_HEADER", "true", "QUEEN_KV_TRUSTED_PROXY", "true"}} {
		cleanEnv(t, append(secured, "QUEEN_SQS_PORT", "9324")...)
		_, err := config.Load()
		require.ErrorContains(t, err, "QUEEN_SQS_KEYS_FILE is required")

		t.Setenv("QUEEN_SQS_KEYS_FILE", "keys.json")
		_, err = config.Load()
		require.NoError(t, err)
	}
}
