package charttests

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	networkingv1 "k8s.io/api/networking/v1"

	"github.com/queenmq/queen/charts/tests/internal/helm"
	"github.com/queenmq/queen/charts/tests/internal/manifest"
	"github.com/queenmq/queen/charts/tests/internal/network"
)

func TestEgressFollowsTheRangesOfWebhooks(t *testing.T) {
	t.Parallel()
	for allow, c := range map[string]struct{ open, closed []string }{
		`[]`:   {closed: []string{"172.32.0.1", "10.0.0.1"}},
		`" ,"`: {closed: []string{"172.32.0.1", "10.0.0.1"}},
		`[public]`: {
			[]string{"172.32.0.1", "223.255.255.1", "2a00::1", "64:ff9b::ac20:1"},
			[]string{"10.0.0.1", "100.64.0.1", "172.31.0.1", "192.168.0.1", "169.254.0.1", "240.0.0.1", "fd00::1", "fe80::1"},
		},
		`[public, 10.2.0.0/16]`: {[]string{"172.32.0.1", "10.2.3.4"}, []string{"10.3.0.1"}},
		`[10.0.0.1, "FD00::1"]`: {[]string{"10.0.0.1", "fd00::1"}, []string{"10.0.0.0", "fd00::2", "172.32.0.1"}},
		`[0.0.0.0/0, "::/0"]`:   {[]string{"10.0.0.1", "fd00::1"}, []string{"169.254.0.1", "fe80::1"}},
	} {
		objects := renderYAML(t, "{schema: {mode: job}, networkPolicy: {enabled: true}, webhooks: {allow: "+allow+"}}")
		policies, all := manifest.All[*networkingv1.NetworkPolicy](objects), places(objects)
		reaches := func(from, address, port string) bool {
			return network.Egress(policies, all[from], network.Place{Address: address}, ports[port])
		}
		for _, address := range c.open {
			for _, pod := range objects.Pods() {
				require.Equal(t, pod.Component() == "broker", reaches(pod.Component(), address, "https"), "%s: %s to %s", allow, pod.Owner, address)
			}
			require.True(t, reaches("broker", address, "http"), "%s: every TCP port", allow)
			require.False(t, reaches("broker", address, "hints udp"), "%s: no UDP port", allow)
		}
		for _, address := range c.closed {
			require.False(t, reaches("broker", address, "https"), "%s: %s", allow, address)
		}
	}
}

func TestEgressOfWebhooksWithAProxyLeadsOnlyThere(t *testing.T) {
	t.Parallel()
	for _, proxy := range []string{`proxy: "https://proxy.egress"`, `proxySecret: {name: egress}`} {
		objects := renderYAML(t, "{webhooks: {allow: [public], "+proxy+"}, networkPolicy: {enabled: true, webhooks: {to: [{ipBlock: {cidr: 10.0.0.9/32}}]}}}")
		policies, broker := manifest.All[*networkingv1.NetworkPolicy](objects), places(objects)["broker"]
		require.True(t, network.Egress(policies, broker, network.Place{Address: "10.0.0.9"}, ports["https"]), proxy)
		require.False(t, network.Egress(policies, broker, network.Place{Address: "172.32.0.1"}, ports["https"]), proxy)
	}
}

func TestWebhooksReachTheNamedPodsAndPorts(t *testing.T) {
	t.Parallel()
	objects := renderYAML(t, `{webhooks: {allow: [10.96.0.0/12]}, networkPolicy: {enabled: true,
  webhooks: {ports: [443], to: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: shop}}}]}}}`)
	policies, all := manifest.All[*networkingv1.NetworkPolicy](objects), places(objects)
	for _, place := range []network.Place{all["client"], {Address: "10.96.0.7"}} {
		require.True(t, network.Egress(policies, all["broker"], place, ports["https"]))
		require.False(t, network.Egress(policies, all["broker"], place, ports["http"]))
	}
	require.False(t, network.Egress(policies, all["broker"], all["stranger"], ports["https"]))
}

func TestBadRangesOfWebhooksAreNamed(t *testing.T) {
	t.Parallel()
	renderYAML(t, `webhooks: {allow: [10.0.0.255/32, "fd00::/128", "fd00:0:0:0:0:0:0:1", "fd00:1:2:3::5:6:7/128", 223.0.0.1]}`)
	for _, entry := range []string{
		"shop.example.com", "10.0.0.256", "10.0.0.0/33", "10.0.0.1:80", "fd00::/129", "fd00:1", "1:2:3:4::5:6:7:8",
		"0.0.0.0", "::", "169.254.0.0/16", "224.0.0.1", "fe80::1", "ff02::1", "64:ff9b::/96", "2002::/16",
	} {
		_, err := helm.Rendering{Values: helm.Values{Set: []string{"database.existingSecret=x", "webhooks.allow={public," + entry + "}"}}}.Template()
		require.ErrorContains(t, err, fmt.Sprintf("webhooks.allow has %q", entry))
	}
}
