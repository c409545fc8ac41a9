package charttests

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"

	"github.com/queenmq/queen/charts/tests/internal/helm"
	"github.com/queenmq/queen/charts/tests/internal/manifest"
	"github.com/queenmq/queen/charts/tests/internal/network"
)

// oldDefaults are those defaults of chart 0.4.0 that have changed. --reuse-values passes them on like the user's own.
const oldDefaults = `{auth: {enabled: false, skipPaths: [/health, /metrics/prometheus, /metrics, /]},
  database: {tls: {enabled: false, verify: true}}, broker: {queueDefaults: {}}, networkPolicy: {enabled: false}, preflight: null}`

// running describes the brokers that an upgrade finds.
type running struct {
	resource  string // deployments or statefulsets; empty if there are no brokers
	variables string // NAME=VALUE, separated by spaces
}

func (b running) upgrade(t *testing.T, values, pairs string) (manifest.Objects, error) {
	t.Helper()
	cluster := map[string]string{"/api/v1/namespaces/default/secrets": `{"apiVersion":"v1","kind":"SecretList","items":[]}`}
	if b.resource != "" {
		var env []string
		for pair := range strings.FieldsSeq("PORT=6632 " + b.variables) {
			name, value, _ := strings.Cut(pair, "=")
			env = append(env, fmt.Sprintf(`{"name":%q,"value":%q}`, name, value))
		}
		cluster["/apis/apps/v1/namespaces/default/"+b.resource+"/queen-broker"] = fmt.Sprintf(`{"apiVersion":"apps/v1","kind":%q,
			"metadata":{"name":"queen-broker"},
			"spec":{"replicas":2,"template":{"spec":{"serviceAccountName":"before",
			"volumes":[{"name":"queen-database-login","secret":{"secretName":"x"}}],"containers":[{"name":"broker","env":[%s]}]}}}}`,
			map[string]string{"deployments": "Deployment", "statefulsets": "StatefulSet"}[b.resource], strings.Join(env, ","))
	}
	text, err := helm.NewServer(t, "1.37", cluster).Template(helm.Rendering{Upgrade: true, Values: helm.Values{YAML: values, Set: withDatabase(pairs)}})
	if err != nil {
		return nil, err
	}
	return manifest.Parse(text)
}

func TestAnUpgradeNeedsAChoiceWhereADefaultHasChanged(t *testing.T) {
	t.Parallel()
	const (
		choose = "set auth.enabled=true and give every client a token, or auth.enabled=false"
		reset  = "with --reset-then-reuse-values"
	)
	open, closed := running{resource: "deployments"}, running{resource: "deployments", variables: "JWT_ENABLED=true"}
	proxied := running{resource: "deployments", variables: "QUEEN_TENANCY_HEADER=true"}
	const header = "tenancy.header=true tenancy.trustedProxy=true"
	for name, c := range map[string]struct {
		before        running
		values, pairs string
		rejected      string
		want          map[string]string
	}{
		"open":                      {before: open, rejected: choose},
		"open with a spool":         {before: running{resource: "statefulsets"}, rejected: choose},
		"open by a forgotten value": {before: running{resource: "deployments", variables: "JWT_ENABLED=false"}, rejected: choose},
		"open, chooses tokens":      {before: open, pairs: "auth.enabled=true", want: map[string]string{"JWT_ENABLED": "true"}},
		"open, chooses to stay so":  {before: open, pairs: "auth.enabled=false", want: map[string]string{"JWT_ENABLED": "false"}},
		"with tokens":               {before: closed, want: map[string]string{"JWT_ENABLED": "true"}},
		"with a runtime role":       {before: closed, pairs: "schema.mode=job schema.runtimeRole=app"},
		"a new dependency":          {want: map[string]string{"JWT_ENABLED": "true"}},

		"reused, open":                  {before: open, values: oldDefaults, rejected: reset},
		"reused after a failed upgrade": {before: closed, values: oldDefaults, rejected: reset},
		"reused, in parts without TLS":  {before: closed, values: oldDefaults, pairs: "auth.enabled=true database.host=db", rejected: "set database.tls.enabled=true"},
		"reused, in parts on loopback":  {before: closed, values: oldDefaults, pairs: "auth.enabled=true database.host=127.0.0.1"},
		"reused, with tokens and a URL": {before: closed, values: oldDefaults, pairs: "auth.enabled=true", want: map[string]string{
			"JWT_SKIP_PATHS": "/health,/metrics,/", "PG_USE_SSL": "", "PGSSLMODE": "", "QUEEN_QUEUE_DEFAULTS": "",
		}},

		"behind a proxy":              {before: proxied, pairs: header, want: map[string]string{"JWT_ENABLED": "false", "QUEEN_TENANCY_HEADER": "true"}},
		"behind a proxy, adds tokens": {before: proxied, pairs: header + " auth.enabled=true", want: map[string]string{"JWT_ENABLED": "true"}},
		"behind a proxy, adds a key":  {before: proxied, pairs: header + " auth.existingSecret=key", rejected: "set auth.enabled=true"},
		"drops the proxy":             {before: proxied, rejected: choose},
		"open, adds a proxy":          {before: open, pairs: header, rejected: choose},
		"with tokens, adds a proxy":   {before: closed, pairs: header, want: map[string]string{"JWT_ENABLED": "true"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			objects, err := c.before.upgrade(t, c.values, c.pairs)
			if c.rejected != "" {
				require.ErrorContains(t, err, c.rejected)
				return
			}
			require.NoError(t, err)
			requireVariables(t, objects, c.want)
			_, checked := objects.Pod("preflight")
			require.Equal(t, c.before.resource != "", checked)
		})
	}
}

func TestAnUpgradeWithoutAClusterNeedsAChoice(t *testing.T) {
	t.Parallel()
	_, err := helm.Rendering{Upgrade: true, Values: helm.Values{Set: withDatabase("")}}.Template()
	require.ErrorContains(t, err, "set auth.enabled=true")
}

func TestPreflightHasTheSettingsOfTheBrokers(t *testing.T) {
	t.Parallel()
	const file = helm.ChartDir + "/ci/full-values.yaml"
	objects := renderAny(t, helm.Rendering{Upgrade: true, Values: helm.Values{Files: []string{file}, Set: []string{"preflight.podAnnotations.mesh=off", "preflight.confirm={send,audience}"}}})
	broker, _ := objects.Pod("broker")
	job, found := objects.Pod("preflight")
	require.True(t, found)
	want, got := broker.Env(), job.Env()
	want["QUEEN_BOOT_DB_WAIT_MS"] = corev1.EnvVar{Name: "QUEEN_BOOT_DB_WAIT_MS", Value: "60000"}
	want["LOG_LEVEL"] = corev1.EnvVar{Name: "LOG_LEVEL", Value: "error"}
	want["QUEEN_PREFLIGHT_CONFIRM"] = corev1.EnvVar{Name: "QUEEN_PREFLIGHT_CONFIRM", Value: "send,audience"}
	require.Equal(t, want, got)
	require.Equal(t, broker.Spec.Containers[0].Image, job.Spec.Containers[0].Image)
	require.Equal(t, broker.Spec.Containers[0].EnvFrom, job.Spec.Containers[0].EnvFrom)
	require.Equal(t, broker.Spec.Containers[0].VolumeMounts, job.Spec.Containers[0].VolumeMounts)
	require.Len(t, job.Spec.Volumes, len(job.Spec.Containers[0].VolumeMounts))
	require.Equal(t, "off", job.Meta.Annotations["mesh"])
	require.False(t, job.Matches(broker.Selector), "clients must not reach the job")
}

// The hook runs before Helm creates or changes the release's own objects.
func TestPreflightNeedsNothingThatTheUpgradeCreates(t *testing.T) {
	t.Parallel()
	const url = "postgres://u:p@h/d?sslmode=disable"
	objects, err := running{resource: "deployments"}.upgrade(t, "", "auth.enabled=true database.existingSecret= database.url="+url)
	require.NoError(t, err)
	job, _ := objects.Pod("preflight")
	require.Equal(t, "before", job.Spec.ServiceAccountName)
	hooks := map[string]map[string][]byte{}
	for _, secret := range manifest.All[*corev1.Secret](objects) {
		if secret.Annotations["helm.sh/hook"] == "pre-upgrade" {
			hooks[secret.Name] = secret.Data
		}
	}
	for _, name := range []string{"JWT_SECRET", "QUEEN_SYNC_SECRET"} {
		from := job.Env()[name].ValueFrom.SecretKeyRef
		require.NotEmpty(t, hooks[from.Name][from.Key], name)
	}
	login := job.Spec.Volumes[0].Secret
	require.Equal(t, url, string(hooks[login.SecretName][login.Items[0].Key]))
}

func TestPreflightReachesTheTrialDatabaseThroughItsOwnPolicies(t *testing.T) {
	t.Parallel()
	objects, err := running{resource: "deployments", variables: "JWT_ENABLED=true PG_HOST=queen-postgresql"}.
		upgrade(t, "", "database.existingSecret= postgresql.trial=true networkPolicy.enabled=true")
	require.NoError(t, err)
	policies, all := manifest.All[*networkingv1.NetworkPolicy](objects), places(objects)
	require.Contains(t, all, "preflight")
	require.True(t, network.Egress(policies, all["preflight"], all["postgresql"], ports["postgresql"]))
	require.True(t, network.Ingress(policies, all["preflight"], all["postgresql"], ports["postgresql"]))
	require.False(t, network.Egress(policies, all["preflight"], all["internet"], ports["https"]))
}

func TestPreflightIsLeftOutWhereItCannotPass(t *testing.T) {
	t.Parallel()
	for _, pairs := range []string{
		"preflight.enabled=false", "broker.replicas=0", "database.existingSecret= postgresql.trial=true",
		"broker.nativeSidecars=false broker.extraContainers[0].name=proxy",
		"schema.mode=job schema.runtimeRole=app database.existingSecret=new",
		"schema.mode=job schema.runtimeRole=app database.host=h database.user=app",
	} {
		t.Run(pairs, func(t *testing.T) {
			t.Parallel()
			objects, err := running{resource: "deployments", variables: "JWT_ENABLED=true"}.upgrade(t, "", pairs)
			require.NoError(t, err)
			_, found := objects.Pod("preflight")
			require.False(t, found)
		})
	}
}
