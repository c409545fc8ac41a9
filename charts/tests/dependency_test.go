package charttests

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"

	"github.com/queenmq/queen/charts/tests/internal/helm"
	"github.com/queenmq/queen/charts/tests/internal/manifest"
)

// renderParent renders a release "shop" of a chart that depends on this one three times.
func renderParent(t *testing.T, values string) manifest.Objects {
	t.Helper()
	folder := t.TempDir()
	require.NoError(t, os.CopyFS(filepath.Join(folder, "charts", "queen"), os.DirFS(helm.ChartDir)))
	require.NoError(t, os.WriteFile(filepath.Join(folder, "Chart.yaml"), []byte(`
apiVersion: v2
name: shop
version: 1.0.0
dependencies:
  - {name: queen, version: "*", condition: queen.enabled}
  - {name: queen, version: "*", alias: Mail_Queue, condition: Mail_Queue.enabled, tags: [mail]}
  - {name: queen, version: "*", alias: audit, condition: audit.enabled, tags: [audit]}
`), 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(folder, "values.yaml"), []byte(values), 0o600))
	return renderAny(t, helm.Rendering{Chart: folder, Release: "shop"})
}

func TestConditionsTagsAndAliasesSelectDependencies(t *testing.T) {
	t.Parallel()
	var brokers []string
	for _, pod := range renderParent(t, `
global: {imageRegistry: null, imagePullSecrets: null}
tags: {mail: true, audit: false}
queen: {enabled: true, postgresql: {trial: true}}
Mail_Queue: {database: {existingSecret: x}}
`).Pods() {
		if pod.Component() == "broker" {
			brokers = append(brokers, pod.Owner)
		}
	}
	require.ElementsMatch(t, []string{"Deployment/shop-queen-broker", "Deployment/shop-mail-queue-broker"}, brokers)
}

func TestAParentsGlobalsApplyOrAreIgnored(t *testing.T) {
	t.Parallel()
	objects := renderParent(t, `
global:
  imageRegistry: mirror.example.com
  imagePullSecrets: [first, {name: second}]
  tolerations: [{key: shared}]
  podLabels: {build: 20261227}
  extraEnv: [{name: LOG_LEVEL, value: debug}, {name: TZ, value: UTC}]
  # These are meant for other charts.
  image: {digest: other}
  autoscaling: {enabled: true}
  resources: small
  postgresql: {auth: {username: shop}}
  config: {mail: {host: smtp}}
  securityContext: {enabled: true, fsGroup: 1001}
  probes: {liveness: {path: /healthz}}
  hostAliases: [db]
  strategy: canary
queen: {enabled: true, postgresql: {trial: true}}
Mail_Queue: {enabled: false}
audit: {enabled: false}
`)
	require.Len(t, objects.Pods(), 5)
	for _, pod := range objects.Pods() {
		require.Equal(t, []corev1.LocalObjectReference{{Name: "first"}, {Name: "second"}}, pod.Spec.ImagePullSecrets, pod.Owner)
		require.Regexp(t, `^mirror\.example\.com/[^@]+$`, pod.Spec.Containers[0].Image)
		require.Equal(t, []corev1.Toleration{{Key: "shared"}}, pod.Spec.Tolerations, pod.Owner)
		require.Empty(t, pod.Spec.HostAliases, pod.Owner)
	}
	broker, _ := objects.Pod("broker")
	require.Equal(t, "20261227", broker.Meta.Labels["build"])
	require.Equal(t, "UTC", broker.Env()["TZ"].Value)
	require.Equal(t, "info", broker.Env()["LOG_LEVEL"].Value)
	require.NotContains(t, broker.Env(), "mail")
}
