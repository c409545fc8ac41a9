package charttests

import (
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"

	"github.com/queenmq/queen/charts/tests/internal/manifest"
	"github.com/queenmq/queen/charts/tests/internal/network"
)

func TestOnlyClientsReachTheSQSPort(t *testing.T) {
	t.Parallel()
	port := network.Port{Number: 4566, Protocol: corev1.ProtocolTCP}
	for _, enabled := range []string{"true", "false"} {
		objects := renderYAML(t, `{sqs: {keysSecret: {name: keys}, port: 4566, enabled: `+enabled+`},
  networkPolicy: {enabled: true, clients: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: shop}}}]}}`)
		policies, all := manifest.All[*networkingv1.NetworkPolicy](objects), places(objects)
		require.Equal(t, enabled == "true", network.Ingress(policies, all["client"], all["broker"], port))
		require.False(t, network.Ingress(policies, all["stranger"], all["broker"], port))
		require.False(t, network.Ingress(policies, all["client"], all["sweeper"], port))
	}
}
