package charttests

import (
	"encoding/base64"
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"

	"github.com/queenmq/queen/charts/tests/internal/helm"
	"github.com/queenmq/queen/charts/tests/internal/manifest"
	"github.com/queenmq/queen/charts/tests/internal/network"
)

// An upgrade must reuse the generated secrets. Otherwise every token would become invalid, and running
// pods could not decrypt the hints of new ones.
func TestGeneratedSecretsSurviveUpgrades(t *testing.T) {
	t.Parallel()
	const kept = "kept since the installation"
	existing := map[string]string{}
	for name, key := range map[string]string{"queen-auth": "jwt-secret", "queen-hints": "gossip-key"} {
		existing["/api/v1/namespaces/default/secrets/"+name] = fmt.Sprintf(`{"kind":"Secret","apiVersion":"v1","metadata":{"name":%q,"namespace":"default",`+
			`"labels":{"app.kubernetes.io/managed-by":"Helm"},"annotations":{"meta.helm.sh/release-name":"queen","meta.helm.sh/release-namespace":"default"}},`+
			`"data":{%q:%q}}`, name, key, base64.StdEncoding.EncodeToString([]byte(kept)))
	}
	generated := func(cluster map[string]string) map[string]string {
		objects := install(t, helm.NewServer(t, "1.37", cluster), helm.Values{Set: withDatabase("")})
		values := map[string]string{}
		for _, secret := range manifest.All[*corev1.Secret](objects) {
			for key, value := range secret.Data {
				values[key] = string(value)
			}
		}
		return values
	}
	require.Equal(t, map[string]string{"jwt-secret": kept, "gossip-key": kept}, generated(existing))
	first, second := generated(nil), generated(nil)
	require.Len(t, first["jwt-secret"], 64)
	require.GreaterOrEqual(t, len(first["gossip-key"]), 32)
	for key := range first {
		require.NotEqual(t, first[key], second[key], "%s must be random", key)
	}
}

func TestCertificatesThatVariablesNameAreMounted(t *testing.T) {
	t.Parallel()
	eachPod(t, func(t *testing.T, _ rendered, pod manifest.Pod) {
		var mounted []string
		for _, mount := range pod.Spec.Containers[0].VolumeMounts {
			i := slices.IndexFunc(pod.Spec.Volumes, func(v corev1.Volume) bool { return v.Name == mount.Name && v.Secret != nil })
			if i < 0 {
				continue
			}
			for _, item := range pod.Spec.Volumes[i].Secret.Items {
				mounted = append(mounted, path.Join(mount.MountPath, item.Path))
			}
		}
		for name, variable := range pod.Env() {
			if strings.HasPrefix(variable.Value, certificates) {
				require.Contains(t, mounted, variable.Value, "%s: %s", pod.Owner, name)
			}
		}
	})
}

func TestOnlyBrokersReachTheJWKSServer(t *testing.T) {
	t.Parallel()
	objects := renderSet(t, "database.existingSecret=x", "networkPolicy.enabled=true", "auth.audience=queen",
		"auth.jwks.url=https://id.example.com:8443/realms/a:1/keys", "networkPolicy.jwks.to[0].ipBlock.cidr=203.0.113.0/24")
	policies, all := manifest.All[*networkingv1.NetworkPolicy](objects), places(objects)
	reaches := func(from, to string, port int32) bool {
		return network.Egress(policies, all[from], all[to], network.Port{Number: port, Protocol: corev1.ProtocolTCP})
	}
	require.True(t, reaches("broker", "internet", 8443))
	require.False(t, reaches("broker", "internet", 443))
	require.False(t, reaches("broker", "collector", 8443))
	require.False(t, reaches("sweeper", "internet", 8443))
}

func TestMetricsAreNotPublishedWithAuthentication(t *testing.T) {
	t.Parallel()
	for auth, published := range map[string]bool{"false": true, "true": false} {
		ingress := manifest.All[*networkingv1.Ingress](renderSet(t, "database.existingSecret=x", "ingress.enabled=true", "auth.enabled="+auth))[0]
		require.Equal(t, published, slices.ContainsFunc(ingress.Spec.Rules[0].HTTP.Paths, func(p networkingv1.HTTPIngressPath) bool {
			return p.Path == "/metrics"
		}), "auth.enabled=%s", auth)
	}
}
