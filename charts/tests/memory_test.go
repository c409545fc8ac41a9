package charttests

import (
	"fmt"
	"os"
	"regexp"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/charts/tests/internal/helm"
)

const mebibyte = 1 << 20

// brokerSizes are the memory settings that a broker gets.
type brokerSizes struct{ dedup, acks, segments, inflight, body, parked int64 }

// renderSizes renders a broker with a memory limit, and checks that the formula of docs/memory.md
// stays within it.
func renderSizes(t *testing.T, limit string, set ...string) brokerSizes {
	t.Helper()
	pod, _ := renderSet(t, append(set, "database.existingSecret=x", "broker.resources.limits.memory="+limit)...).Pod("broker")
	number := func(name string) int64 {
		value, err := strconv.ParseInt(pod.Env()[name].Value, 10, 64)
		require.NoError(t, err, name)
		return value
	}
	s := brokerSizes{
		dedup: number("QUEEN_DEDUP_CACHE_MB"), acks: number("QUEEN_ACK_REGISTRY_MB"), segments: number("QUEEN_SEGMENT_CACHE_MB"),
		inflight: number("QUEEN_MAX_INFLIGHT_BYTES") / mebibyte, body: number("QUEEN_MAX_BODY_BYTES") / mebibyte, parked: number("QUEEN_MAX_PARKED_POPS"),
	}
	resources := pod.Spec.Containers[0].Resources
	most := resources.Limits.Memory().Value()
	perPop := int64(8 << 10)
	if pod.Env()["QUEEN_TLS_CERT"].Value != "" {
		perPop = 96 << 10
	}
	require.LessOrEqual(t, (s.dedup+s.acks+s.segments+192)*mebibyte+s.inflight*mebibyte*17/8+s.parked*perPop, most)
	require.LessOrEqual(t, s.body, s.inflight, "the broker would not start")
	require.Equal(t, min(most, 512*mebibyte), resources.Requests.Memory().Value())
	return s
}

func TestSizesFollowTheMemoryLimitAsDocumented(t *testing.T) {
	t.Parallel()
	readme, err := os.ReadFile(helm.ChartDir + "/README.md")
	require.NoError(t, err)
	for limit, row := range map[string]string{"256Mi": "256Mi", "512Mi": "512Mi", "1Gi": "1Gi", "1501Mi": "or none", "8Gi": "or none"} {
		t.Run(limit, func(t *testing.T) {
			t.Parallel()
			s := renderSizes(t, limit)
			want := fmt.Sprintf("%s | %d | %d | %d | %d | %d | %d |", row, s.dedup, s.acks, s.segments, s.inflight, s.body, s.parked)
			require.Contains(t, regexp.MustCompile(`(?s)## Memory.*?\n## `).FindString(string(readme)), want)
		})
	}
}

func TestSizesThatAreSetTakePrecedence(t *testing.T) {
	t.Parallel()
	s := renderSizes(t, "1G", "broker.memory.dedupCacheMiB=400", "broker.memory.segmentCacheMiB=0", "broker.maxBodyMiB=100", "broker.longPoll.maxParked=50")
	require.Equal(t, brokerSizes{dedup: 400, segments: 0, body: 100, parked: 50, acks: s.acks, inflight: s.inflight}, s)
}

func TestALowerBaseDoesNotEnlargeDerivedSizes(t *testing.T) {
	t.Parallel()
	renderSizes(t, "300Mi", "broker.memory.baseMiB=0")
}

func TestSizesFitTheLimitWithTLS(t *testing.T) {
	t.Parallel()
	for _, limit := range []string{"256Mi", "1501Mi"} {
		renderSizes(t, limit, "tls.existingSecret=y")
	}
}
