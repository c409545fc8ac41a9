package cluster_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
)

// scalingTime is how long the autoscaler may take to follow the load. It polls every 15 s, its
// metrics can be 15 s old, and it ignores new pods at first.
const scalingTime = 5 * time.Minute

// The CPU targets, in percent of the request. On a busy node, two brokers reach only 55 under the
// heavy load and up to 42 under the light one, so no single target separates the loads reliably.
const (
	scaleUpTarget   = 30
	scaleDownTarget = 60
)

// testAutoscaling checks that brokers scale up and down while the load keeps running, and that
// forwarding follows.
func testAutoscaling(t *testing.T, r *release) {
	r.requireMetrics(t)
	// The upgrade replaces the pods. It comes first, so that only the load can add the third broker.
	r.upgrade(t, scaled(scaleUpTarget)...)
	r.requireBrokers(t, 2)
	l := r.startLoad(t, r, "heavy", heavy)
	r.requireBrokers(t, 3)
	r.requireHealthy(t)
	r.requireOneMesh(t)
	r.requireForwarding(t, 3)
	l.finish(t)
	l = r.startLoad(t, r, "light", light)
	r.upgrade(t, scaled(scaleDownTarget)...)
	r.requireBrokers(t, 2)
	r.requireHealthy(t)
	r.requireOneMesh(t)
	r.requireForwarding(t, 2)
	l.finish(t)
}

// scaled returns values that make the autoscaler react within seconds.
func scaled(target int) []string {
	const behavior = "broker.autoscaling.behavior."
	return []string{
		"broker.autoscaling.enabled=true", "broker.autoscaling.minReplicas=2", "broker.autoscaling.maxReplicas=3",
		"broker.resources.requests.cpu=200m", fmt.Sprintf("broker.autoscaling.targetCPUPercent=%d", target),
		behavior + "scaleUp.stabilizationWindowSeconds=0", behavior + "scaleUp.policies[0].type=Percent",
		behavior + "scaleUp.policies[0].value=100", behavior + "scaleUp.policies[0].periodSeconds=15",
		behavior + "scaleDown.stabilizationWindowSeconds=15", behavior + "scaleDown.policies[0].type=Pods",
		behavior + "scaleDown.policies[0].value=1", behavior + "scaleDown.policies[0].periodSeconds=15",
	}
}

// requireMetrics starts metrics-server through the cluster's tool, and skips the test if pod
// metrics are unavailable.
func (c *cluster) requireMetrics(t *testing.T) {
	t.Helper()
	if c.tool != "" {
		c.run(t, c.tool, "metrics")
	}
	switch err := c.servesMetrics(t); {
	case err == nil:
	case c.requireHPA:
		require.NoError(t, err, "REQUIRE_HPA=1 asks for metrics of pods")
	default:
		t.Skipf("the cluster serves no metrics of pods (metrics-server), which autoscalers read: %v", err)
	}
}

// requireBrokers waits until both the desired and the current number of brokers equal want.
func (r *release) requireBrokers(t *testing.T, want int32) {
	t.Helper()
	began := time.Now()
	r.eventually(t, scalingTime, fmt.Sprintf("the autoscaler has %d brokers", want), func() string {
		hpa := get[autoscalingv2.HorizontalPodAutoscaler](t, r.cluster, "hpa", r.objectName(broker))
		if hpa.Status.DesiredReplicas == want && hpa.Status.CurrentReplicas == want {
			return ""
		}
		return r.kube(t, "get", "hpa", r.objectName(broker)) + r.kube(t, "describe", "hpa", r.objectName(broker))
	})
	r.logf(t, "that took %.0f s", time.Since(began).Seconds())
}

// minBrokers is the default number of brokers, and the autoscaler's minimum.
const minBrokers = 2

// requireUpgradeKeepsScale requires that an upgrade leaves the number of autoscaled brokers alone.
// The default autoscaler waits for minutes before it scales down.
func (r *release) requireUpgradeKeepsScale(t *testing.T) {
	t.Helper()
	const scaledTo = minBrokers + 1
	r.kube(t, "scale", "deployment", r.objectName(broker), fmt.Sprintf("--replicas=%d", scaledTo))
	r.upgrade(t, "broker.autoscaling.enabled=true")
	require.Len(t, r.names(t, broker), scaledTo)
}
