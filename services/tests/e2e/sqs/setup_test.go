package sqs_test

import (
	"context"
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	endpoints "github.com/aws/smithy-go/endpoints"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

const (
	region  = "us-east-1"
	account = "000000000000"
)

// accessKey is one entry of the keys file.
type accessKey struct {
	ID     string `json:"accessKeyId"`
	Secret string `json:"secretAccessKey"`
	Role   string `json:"role"`
	Tenant string `json:"tenant,omitempty"`
	// Queues is a pointer, so that keys can be compared.
	Queues *[]string `json:"queues,omitempty"`
}

// Retrieve makes the key a provider of credentials, so that the SDK looks for no others.
func (k accessKey) Retrieve(context.Context) (aws.Credentials, error) {
	return k.credentials(), nil
}

// roleKey returns the key that every installation has for a role. It has the native client's tenant.
func roleKey(role string) accessKey {
	key := accessKey{ID: "KEY" + strings.ToUpper(strings.ReplaceAll(role, "-", "")), Secret: "the/secret+of/the+test/key+for/" + role, Role: role}
	if harness.Tenant() != harness.DefaultTenant {
		key.Tenant = harness.Tenant()
	}
	return key
}

func roleKeys() []accessKey {
	return []accessKey{roleKey("admin"), roleKey("read-write"), roleKey("read-only"), roleKey("write-only")}
}

// tenantKey returns the admin key of one of options.Tenants.
func tenantKey(tenant string) accessKey {
	return accessKey{ID: "KEY" + strings.ReplaceAll(tenant, "-", ""), Secret: "secret/" + tenant, Role: "admin", Tenant: tenant}
}

// writeKeys replaces the file in one step, because a broker may read it at any time.
func writeKeys(path string, keys ...accessKey) error {
	text, err := json.Marshal(keys)
	if err != nil {
		return err
	}
	if err := os.WriteFile(path+".new", text, 0o600); err != nil {
		return err
	}
	return os.Rename(path+".new", path)
}

// options says what to start for a test.
type options struct {
	harness.Setup
	// Keys are added to those of roleKeys. NoKeys leaves the file out, so signatures are not checked.
	Keys   []accessKey
	NoKeys bool
	// Tenants switches tokens and tenancy on, and adds the tenantKey of each. WithToken returns a
	// tenant's native client.
	Tenants []string
	// Encryption gives the brokers and sweepers a key.
	Encryption bool
}

// stack is an installation whose brokers serve the SQS API. Each keeps its port across Restart.
type stack struct {
	*harness.Installation
	// api has the admin key, and uses the brokers in turn.
	api      *client
	keysFile string
}

// shared returns the installation that the tests share, which is the only one under -short.
func shared(t testing.TB) *stack {
	t.Helper()
	s := &stack{Installation: &harness.Installation{Broker: harness.Shared(t)}}
	s.api = s.as(t, roleKey("admin"))
	return s
}

// start runs an installation on a new database until the test ends.
func start(t testing.TB, o options) *stack {
	t.Helper()
	s, keys := &stack{}, slices.Concat(roleKeys(), o.Keys)
	var env []string
	for _, tenant := range o.Tenants {
		env, keys = harness.TenancyByClaim(), append(keys, tenantKey(tenant))
	}
	if o.NoKeys {
		env = append(env, "JWT_ENABLED=false") // overrides QUEEN_TEST_AUTH
	} else {
		s.keysFile = filepath.Join(t.TempDir(), "keys.json")
		require.NoError(t, writeKeys(s.keysFile, keys...))
		env = append(env, "QUEEN_SQS_KEYS_FILE="+s.keysFile)
	}
	if o.Encryption {
		key := "QUEEN_ENCRYPTION_KEY=" + strings.Repeat("5a", 32)
		env, o.SweeperEnv = append(env, key), append([]string{key}, o.SweeperEnv...)
	}
	o.SQS, o.Env = true, slices.Concat(env, o.Env)
	s.Installation = harness.StartSetup(t, o.Setup)
	if len(o.Tenants) > 0 {
		s.Client = s.WithToken(harness.Tenant())
	}
	s.api = s.as(t, roleKey("admin"))
	return s
}

// as returns a client with a key, which uses the brokers in turn.
func (s *stack) as(t testing.TB, key accessKey) *client {
	var origins []string
	for _, b := range s.Each {
		origins = append(origins, b.SQS)
	}
	return newClient(t, key, origins...)
}

// on returns a client of one broker, with the admin key.
func (s *stack) on(t testing.TB, broker int) *client {
	return newClient(t, roleKey("admin"), s.Each[broker].SQS)
}

// client is the SDK's client. It reads no configuration, and makes no retries, which would hide errors.
type client struct {
	*sqs.Client
	key       accessKey
	origins   []string
	turn      atomic.Int64
	transport *http.Transport
}

func newClient(t testing.TB, key accessKey, origins ...string) *client {
	c := &client{key: key, origins: origins, transport: &http.Transport{MaxIdleConnsPerHost: 64}}
	t.Cleanup(c.transport.CloseIdleConnections)
	c.Client = sqs.New(sqs.Options{
		Region: region, Credentials: key, EndpointResolverV2: c, Retryer: aws.NopRetryer{},
		HTTPClient: &http.Client{Transport: c.transport, Timeout: timeout},
	})
	return c
}

// ResolveEndpoint sends each request to the next broker, as a load balancer does.
func (c *client) ResolveEndpoint(ctx context.Context, p sqs.EndpointParameters) (endpoints.Endpoint, error) {
	p.Endpoint = &c.origins[int(c.turn.Add(1))%len(c.origins)]
	return sqs.NewDefaultEndpointResolverV2().ResolveEndpoint(ctx, p)
}
