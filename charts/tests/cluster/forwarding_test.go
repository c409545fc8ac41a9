package cluster_test

import (
	"crypto/rand"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// requireForwarding requires that each of the brokers forwards pushes and claims from now on, and
// serves those of its peers. A load has one queue and so only one preferred broker, which is why this
// uses new queues until every broker has been the preferred one.
func (r *release) requireForwarding(t *testing.T, brokers int) {
	t.Helper()
	pods := r.names(t, broker)
	require.Len(t, pods, brokers)
	before := map[string]map[string]float64{}
	for _, pod := range pods {
		r.eventually(t, time.Minute, pod+" can forward to all other brokers", func() string {
			if peers := sumSeries(t, r.brokerMetrics(t, pod), "queen_forwarding_peers"); int(peers) != brokers-1 {
				return fmt.Sprintf("it has %v peers", peers)
			}
			return ""
		})
		before[pod] = r.forwardingCounters(t, pod)
	}
	r.eventually(t, 3*time.Minute, fmt.Sprintf("all %d brokers forward and receive pushes and claims", brokers), func() string {
		queue := "forwarded-" + rand.Text()
		for _, pod := range pods {
			r.pushTo(t, "pods/"+pod, queue, pod)
			r.requirePopFrom(t, "pods/"+pod, queue, pod)
		}
		var missing []string
		for _, pod := range pods {
			for name, now := range r.forwardingCounters(t, pod) {
				if now == before[pod][name] {
					missing = append(missing, pod+" has counted no "+name)
				}
			}
		}
		return strings.Join(missing, "\n")
	})
}

func (r *release) forwardingCounters(t *testing.T, pod string) map[string]float64 {
	t.Helper()
	text := r.brokerMetrics(t, pod)
	counters := map[string]float64{}
	for _, call := range []string{"push", "claim"} {
		label := fmt.Sprintf("call=%q", call)
		counters["forwarded "+call] = sumSeries(t, text, "queen_forwarding_calls_total", label, `outcome="forwarded"`)
		counters["received "+call] = sumSeries(t, text, "queen_forwarding_received_total", label)
	}
	return counters
}

func (r *release) brokerMetrics(t *testing.T, pod string) string {
	t.Helper()
	text, err := r.httpGet(t, pod, brokerOps, "/metrics")
	require.NoError(t, err)
	return text
}

// sumSeries adds up the series of a family that have all the labels.
func sumSeries(t *testing.T, text, family string, labels ...string) (sum float64) {
	t.Helper()
	for line := range strings.SplitSeq(text, "\n") {
		named := strings.HasPrefix(line, family+"{") || strings.HasPrefix(line, family+" ")
		if !named || slices.ContainsFunc(labels, func(label string) bool { return !strings.Contains(line, label) }) {
			continue
		}
		value, err := strconv.ParseFloat(line[strings.LastIndex(line, " ")+1:], 64)
		require.NoError(t, err, line)
		sum += value
	}
	return sum
}
