package dashboards_test

import (
	"net/http"
	"net/url"
	"os"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"
)

// trigger returns the settings of the only trigger in a KEDA example.
func trigger(t *testing.T, file, kind string) map[string]string {
	t.Helper()
	text, err := os.ReadFile(repository + "deploy/keda/" + file)
	require.NoError(t, err)
	var object struct {
		Spec struct {
			Triggers []struct {
				Type     string
				Metadata map[string]string
			}
		}
	}
	require.NoError(t, yaml.Unmarshal(text, &object))
	require.Len(t, object.Spec.Triggers, 1)
	require.Equal(t, kind, object.Spec.Triggers[0].Type)
	return object.Spec.Triggers[0].Metadata
}

// A halted partition raises an alert, is no work for the KEDA examples, and is released by the
// commands of the runbook.
func TestHaltedPartitions(t *testing.T) {
	t.Parallel()
	const group = "consumerGroup=billing&subscriptionMode=all"
	i := install(t)
	i.Configure(t, "orders", `{"retryLimit":0,"onExhausted":"halt"}`)
	i.push(t, "orders", 3)
	i.PushEach(t, "orders", "customer-7", 1)
	i.awaitCalm(t)
	halt := func() { i.AckOK(t, "billing", i.PopPartition(t, "orders", "customer-7", group).Acks("failed")...) }
	halt()
	require.Len(t, i.Pop(t, "orders", group+"&batch=1&wait=true").Messages, 1) // a leased partition is work too
	i.pollGroups(t)
	i.awaitAlert(t, "QueenPartitionsHalted")

	depth := trigger(t, "depth.yaml", "metrics-api")
	address, err := url.Parse(depth["url"])
	require.NoError(t, err)
	response := i.Get(t, address.RequestURI()).Object(t)
	require.Equal(t, 3.0, response[depth["valueLocation"]])
	require.NotContains(t, response, "partitions")
	require.Len(t, i.eval(trigger(t, "prometheus.yaml", "prometheus")["query"]+" == 3"), 1)

	page, err := os.ReadFile(repository + "deploy/runbooks/halted-partitions.md")
	require.NoError(t, err)
	commands := regexp.MustCompile(`curl .*localhost:6632([^\s']+)'?(?: -d '(.*)')?`).FindAllStringSubmatch(string(page), -1)
	require.Len(t, commands, 4)
	halted := func() any { return i.Get(t, commands[0][1]).Object(t)["partitions"] }
	for n, command := range commands[1:] {
		if n > 0 {
			halt()
		}
		require.Len(t, halted(), 1)
		res := i.Post(t, command[1], command[2])
		require.Equal(t, http.StatusOK, res.Status, res)
		require.Empty(t, halted(), command[0])
	}
}
