package compat_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// exceptions lists what the manual of a release shows and the working tree has changed on purpose.
// A failing check prints the lines to add.
var exceptions = slices.Concat([]exception{
	{8, areaMetrics, "queen_encryption_inactive_queues", "the metric queen_encryption_inactive_queues is gone"},
	{8, areaOpenAPI, "maxSizeActive", "DELETE /api/v1/queue-defaults response 200 application/json body.effective.maxSizeActive is gone"},
	{8, areaOpenAPI, "retryDelayActive", "GET /api/v1/messages/{partitionId}/{transactionId} response 200 application/json body.queueConfig.retryDelayActive is gone"},
	{8, areaOpenAPI, "retryDelayActive", "GET /api/v1/partitions/messages/{offset} response 200 application/json body.queueConfig.retryDelayActive is gone"},
	{8, areaOpenAPI, "maxSizeActive", "GET /api/v1/queue-defaults response 200 application/json body.effective.maxSizeActive is gone"},
	{8, areaOpenAPI, "maxSizeActive", "GET /api/v1/resources/queues/{queue} response 200 application/json body.options.maxSizeActive is gone"},
	{8, areaOpenAPI, "retryDelayActive", "GET /api/v1/status/queues/{queue} response 200 application/json body.queue.config.retryDelayActive is gone"},
	{8, areaOpenAPI, "/api/v1/system/ephemeral", "GET /api/v1/system/ephemeral response 200 application/json body.detail is gone"},
	{8, areaOpenAPI, "/api/v1/system/ephemeral", "GET /api/v1/system/ephemeral response 200 application/json body.error is gone"},
	{8, areaOpenAPI, "maxSizeActive", "POST /api/v1/configure response 200 application/json body.options.maxSizeActive is gone"},
	{8, areaOpenAPI, "switchedOff", "POST /api/v1/configure response 200 application/json body.switchedOff is gone"},
	{8, areaOpenAPI, "switchedOn", "POST /api/v1/configure response 200 application/json body.switchedOn is gone"},
	{8, areaOpenAPI, "/api/v1/system/ephemeral", "POST /api/v1/system/ephemeral response 200 application/json body.detail is gone"},
	{8, areaOpenAPI, "/api/v1/system/ephemeral", "POST /api/v1/system/ephemeral response 200 application/json body.error is gone"},
	{8, areaOpenAPI, "/limits", "PUT /api/v1/consumer-groups/{group}/queues/{queue}/limits response 404 is gone"},
	{8, areaOpenAPI, "maxSizeActive", "PUT /api/v1/queue-defaults response 200 application/json body.effective.maxSizeActive is gone"},
	{8, areaOutput, "retryDelayActive", "0 queue configure orders --lease-time 1h --namespace shop --task billing: output.options.retryDelayActive is gone"},
	{8, areaOutput, "ttl", "0 queue configure orders --lease-time 1h --namespace shop --task billing: output.options.ttl is gone"},
	{8, areaOutput, "ttl", "0 queue describe orders: output.options.ttl is gone"},
	{8, areaFlags, "--retry-delay-active", "queenctl defaults set --retry-delay-active is gone"},
	{8, areaFlags, "--retry-delay-active", "queenctl queue configure --retry-delay-active is gone"},
	{8, areaGoAPI, "ReplayMessageToGroup", "(*Client).ReplayMessageToGroup: removed"},
	{8, areaGoAPI, "MaxSizeActive", "QueueOptions.MaxSizeActive: removed"},
	{8, areaGoAPI, "RetryDelayActive", "QueueOptions.RetryDelayActive: removed"},
	{8, areaGoAPI, "TTL", "QueueOptions.TTL: removed"},
	{8, areaOpenAPI, "shared_state", "GET /api/v1/analytics/system-metrics response 200 application/json body.replicas[].timeSeries[].metrics.shared_state is gone"},
	{8, areaOpenAPI, "threadpool", "GET /api/v1/analytics/system-metrics response 200 application/json body.replicas[].timeSeries[].metrics.threadpool is gone"},
	{8, areaOpenAPI, "avgJobQueueSize", "GET /api/v1/analytics/worker-metrics response 200 application/json body.timeSeries[].avgJobQueueSize is gone"},
	{8, areaOpenAPI, "backoffSize", "GET /api/v1/analytics/worker-metrics response 200 application/json body.timeSeries[].backoffSize is gone"},
	{8, areaOpenAPI, "maxJobQueueSize", "GET /api/v1/analytics/worker-metrics response 200 application/json body.timeSeries[].maxJobQueueSize is gone"},
	{8, areaOpenAPI, "suggestions", "GET /api/v1/findings response 200 application/json body.suggestions is gone"},
	{8, areaOpenAPI, "avgJobQueueSize", "GET /api/v1/status response 200 application/json body.throughput[].avgJobQueueSize is gone"},
	{8, areaOpenAPI, "backoffSize", "GET /api/v1/status response 200 application/json body.throughput[].backoffSize is gone"},
	{8, areaOpenAPI, "maxJobQueueSize", "GET /api/v1/status response 200 application/json body.throughput[].maxJobQueueSize is gone"},
	{8, areaOpenAPI, "worker", "GET /api/v1/status/buffers response 200 application/json body.worker is gone"},
	{8, areaOpenAPI, "qos0Count", "GET /api/v1/system/maintenance response 200 application/json body.bufferStats.failedFiles.qos0Count is gone"},
	{8, areaOpenAPI, "/api/v1/system/shared-state", "GET /api/v1/system/shared-state is gone"},
	{8, areaOpenAPI, "act_cluster_header", "GET /auth/me response 200 application/json body.act_cluster_header is gone"},
	{8, areaOpenAPI, "acting_cluster", "GET /auth/me response 200 application/json body.acting_cluster is gone"},
	{8, areaOpenAPI, "clusters", "GET /auth/me response 200 application/json body.clusters is gone"},
	{8, areaOpenAPI, "email", "GET /auth/me response 200 application/json body.email is gone"},
	{8, areaOpenAPI, "operator_enabled", "GET /auth/me response 200 application/json body.operator_enabled is gone"},
	{8, areaOpenAPI, "operator_live", "GET /auth/me response 200 application/json body.operator_live is gone"},
	{8, areaOpenAPI, "standalone", "GET /auth/me response 200 application/json body.standalone is gone"},
	{8, areaOpenAPI, "user_id", "GET /auth/me response 200 application/json body.user_id is gone"},
	{8, areaOpenAPI, "engine", "GET /health response 200 application/json body.engine is gone"},
	{8, areaOpenAPI, "engine", "GET /health response 503 application/json body.engine is gone"},
	{8, areaOpenAPI, "/internal/api/inter-instance/stats", "GET /internal/api/inter-instance/stats is gone"},
	{8, areaOpenAPI, "shared-state", `GET /internal/api/shared-state/stats response 200 application/json body.reason has lost the values ["single_node_segments_broker"]`},
	{8, areaOpenAPI, "cpu", "GET /metrics response 200 application/json body.cpu is gone"},
	{8, areaOpenAPI, "waitingRequests", "GET /metrics response 200 application/json body.database.waitingRequests is gone"},
	{8, areaOpenAPI, "arrayBuffers", "GET /metrics response 200 application/json body.memory.arrayBuffers is gone"},
	{8, areaOpenAPI, "external", "GET /metrics response 200 application/json body.memory.external is gone"},
	{8, areaOpenAPI, "heapTotal", "GET /metrics response 200 application/json body.memory.heapTotal is gone"},
	{8, areaOpenAPI, "heapUsed", "GET /metrics response 200 application/json body.memory.heapUsed is gone"},
	{8, areaOpenAPI, "rate", "GET /metrics response 200 application/json body.messages.rate is gone"},
	{8, areaOpenAPI, "rate", "GET /metrics response 200 application/json body.requests.rate is gone"},
	{8, areaOpenAPI, "engine", "GET /status response 200 application/json body.engine is gone"},
	{8, areaMetrics, "queen_pop_rides_total", "the metric queen_pop_rides_total is gone"},
	{8, areaOutput, "qos0Count", "0 maintenance get: output.bufferStats.failedFiles.qos0Count is gone"},
	{8, areaOutput, "engine", "0 ping: output.engine is gone"},
},
	stateIn503("ephemeral", "cellBytes cellMaxBytes ephemeralEnabled epoch grantedTenants mirrored queues requireGrant retainedBytes"),
	stateIn503("kv-timers", "bufferHealthy bufferedMessages kvEnabled maintenanceMode message mirrored popMaintenanceMode quotaAgeMs quotaHot quotaTenants timersFireEnabled timersScheduleEnabled"),
	stateIn503("maintenance", "bufferHealthy bufferedMessages kvEnabled maintenanceMode message mirrored popMaintenanceMode quotaAgeMs quotaHot quotaTenants timersFireEnabled timersScheduleEnabled"),
	stateIn503("maintenance/pop", "bufferHealthy bufferedMessages kvEnabled maintenanceMode message mirrored popMaintenanceMode quotaAgeMs quotaHot quotaTenants timersFireEnabled timersScheduleEnabled"),
)

// stateIn503 lists the members that a switch's route no longer returns when it cannot store the change.
func stateIn503(route, members string) (list []exception) {
	for member := range strings.FieldsSeq(members) {
		list = append(list, exception{8, areaOpenAPI, "503", "POST /api/v1/system/" + route + " response 503 application/json body." + member + " is gone"})
	}
	return list
}

// exception is one deliberate break.
type exception struct {
	generation int // of the last release with the old behaviour
	area       area
	name       string // what users know it by; both the change and the changelog contain it
	change     string // as the check reports it
}

// area is what one check compares.
type area string

const (
	areaChart     area = "chart"
	areaCommands  area = "commands"
	areaFlags     area = "queenctl flags"
	areaGoAPI     area = "Go API"
	areaMetrics   area = "metrics"
	areaOpenAPI   area = "OpenAPI"
	areaOutput    area = "queenctl output"
	areaVariables area = "variables"
)

var areas = []area{areaChart, areaCommands, areaFlags, areaGoAPI, areaMetrics, areaOpenAPI, areaOutput, areaVariables}

// compare returns the breaks against a release that the list does not allow, and the changes that the list
// has for that release and that are not among the breaks.
func (a area) compare(list []exception, generation int, breaks []string) (unlisted, stale []string) {
	var allowed, expected []string
	for _, e := range list {
		if e.area == a && e.generation >= generation {
			allowed = append(allowed, e.change)
			if e.generation == generation {
				expected = append(expected, e.change)
			}
		}
	}
	return missing(breaks, allowed), missing(expected, breaks)
}

// requireKept takes all breaks of the area against a release, and requires that they are its exceptions.
func (a area) requireKept(t *testing.T, released version, breaks []string) {
	t.Helper()
	unlisted, stale := a.compare(exceptions, released.generation, breaks)
	for _, change := range unlisted {
		t.Errorf("%s\nIf users gain from that, give the upgrade step in the changelog, and add to exceptions_test.go:\n{%d, %q, NAME, %#q},",
			change, previous().generation, a, change)
	}
	require.Empty(t, stale, "these exceptions no longer apply")
}

// changesSince returns the sections of a changelog that a release does not have.
func changesSince(t *testing.T, released version, changelog string) string {
	t.Helper()
	newest := regexp.MustCompile(`\n## \d.*\n`).Find(released.read(t, changelog))
	require.NotNil(t, newest, changelog)
	newer, _, found := strings.Cut(string(current.read(t, changelog)), string(newest))
	require.True(t, found, "%s has lost the heading %q", changelog, newest)
	return newer
}

// mentions reports whether a text has a name, and not only a longer one that contains it.
func mentions(text, name string) bool {
	return name != "" && regexp.MustCompile(`(^|\W)`+regexp.QuoteMeta(name)+`(\W|$)`).MatchString(text)
}

func TestTheChangelogNamesEachException(t *testing.T) {
	t.Parallel()
	for _, e := range exceptions {
		require.Contains(t, areas, e.area, e.change)
		require.True(t, mentions(e.change, e.name), "%q is not a name in %q", e.name, e.change)
		i := slices.IndexFunc(releases, func(v version) bool { return v.generation == e.generation })
		require.True(t, i >= 0 && e.generation >= firstManual, "no checked release has the generation of %q", e.change)
		changelog := "CHANGELOG.md"
		if e.area == areaChart {
			changelog = "charts/queen/CHANGELOG.md"
		}
		if !mentions(changesSince(t, releases[i], changelog), e.name) {
			t.Errorf("%s must name %s with its upgrade step, because %s", changelog, e.name, e.change)
		}
	}
}

func TestOnlyNewSectionsAndWholeNamesCount(t *testing.T) {
	t.Parallel()
	for _, changelog := range []string{"CHANGELOG.md", "charts/queen/CHANGELOG.md"} {
		require.Contains(t, string(current.read(t, changelog)), "\n## 0.3.0")
		require.NotContains(t, changesSince(t, previous(), changelog), "\n## 0.3.0")
	}
	require.True(t, mentions("Remove `--all`.", "--all"))
	require.False(t, mentions("Set `PG_URL_FILE`.", "PG_URL"))
	require.False(t, mentions("Any text.", ""))
}

func TestAnExceptionCoversItsReleaseAndOlderOnes(t *testing.T) {
	t.Parallel()
	list := []exception{
		{8, areaChart, "", "old"}, {9, areaChart, "", "own"}, {9, areaChart, "", "undone"}, {10, areaChart, "", "later"},
		{10, areaChart, "", "added later"}, {9, areaMetrics, "", "elsewhere"},
	}
	unlisted, stale := areaChart.compare(list, 9, []string{"old", "own", "later", "elsewhere"})
	require.Equal(t, []string{"elsewhere", "old"}, unlisted)
	require.Equal(t, []string{"undone"}, stale)
}
