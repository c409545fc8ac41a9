package e2e_test

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

const resourcesPath = "/api/v1/resources/"

// rowTexts returns the given members of each row of a list, separated by spaces.
func rowTexts(list any, members ...string) (rows []string) {
	for _, row := range list.([]any) {
		var values []string
		for _, member := range members {
			values = append(values, fmt.Sprint(row.(object)[member]))
		}
		rows = append(rows, strings.Join(values, " "))
	}
	return rows
}

// pagedRows reads a list in pages of two, and returns the rowTexts of all pages.
func pagedRows(t *testing.T, b *harness.Broker, path, list string, members ...string) (rows []string) {
	t.Helper()
	for after := ""; len(rows) < 50; {
		page := getObject(t, b, path+"&limit=2"+after)
		require.LessOrEqual(t, len(page[list].([]any)), 2)
		rows = append(rows, rowTexts(page[list], members...)...)
		next, more := page["next"].(string)
		if !more {
			break
		}
		after = "&after=" + url.QueryEscape(next)
	}
	return rows
}

// backdate makes the messages of a partition older.
func (o operator) backdate(partition string, seconds int) {
	o.t.Helper()
	o.b.DB.Exec(o.t, `WITH s AS (UPDATE queen.log_segments SET created_at = created_at - make_interval(secs => $2) WHERE partition_id = $1)
		UPDATE queen.log_partitions SET oldest_live_at = oldest_live_at - make_interval(secs => $2) WHERE id = $1`,
		o.b.DB.PartitionID(o.t, o.queue, partition), seconds)
}

// partitionsInEveryState gives the group one partition in each state. It has no cursor in "unread".
func partitionsInEveryState(t *testing.T) operator {
	t.Helper()
	o := newOperator(t, `{"retryLimit":1,"onExhausted":"halt","leaseTime":600}`)
	o.b.PushEach(t, o.queue, "done", 1)
	o.b.AckOK(t, o.group, o.next().Ack("completed"))
	for i, partition := range []string{"a/halted", "paused", "waiting", "leased", "unread"} {
		o.b.PushEach(t, o.queue, partition, 2+i)
	}
	o.fail("a/halted")
	o.fail("a/halted")
	o.do("paused", "pause", "")
	o.b.AckOK(t, o.group, o.b.PopPartition(t, o.queue, "waiting", o.query("batch=1")).Acks("completed")...)
	failed := o.b.PopPartition(t, o.queue, "waiting", o.query("batch=1")).Messages[0]
	o.b.Post(t, "/api/v1/ack", fmt.Sprintf(`{"transactionId":%q,"partitionId":%q,"consumerGroup":%q,"status":"failed","error":"later","delayMs":600000}`,
		failed.TransactionID, o.b.DB.PartitionID(t, o.queue, "waiting"), o.group))
	o.b.PopPartition(t, o.queue, "leased", o.query("batch=2"))
	o.backdate("waiting", 7200)
	o.backdate("unread", 3600)
	return o
}

func TestCursorsAreListedByLagWithTheirStates(t *testing.T) {
	t.Parallel()
	o := partitionsInEveryState(t)
	path := o.path("", "cursors") + "?"
	require.Equal(t, []string{
		"waiting waiting 1 3 1 1 later", "unread pending 0 6 0 0 <nil>", "a/halted halted 0 2 2 1 no stock",
		"paused paused 0 3 0 0 <nil>", "leased leased 0 5 1 0 <nil>", "done caught_up 1 0 0 0 <nil>",
	}, pagedRows(t, o.b, path, "cursors", "partition", "state", "nextOffset", "pending", "attempts", "retriesUsed", "lastError"))
	require.Equal(t, []string{"unread", "leased", "paused", "waiting", "a/halted", "done"}, pagedRows(t, o.b, path+"sort=pending", "cursors", "partition"))
	require.Equal(t, []string{"a/halted", "done", "leased", "paused", "unread", "waiting"}, pagedRows(t, o.b, path+"sort=name", "cursors", "partition"))

	page := getObject(t, o.b, path+"state=waiting")
	require.Equal(t, []string{"waiting 1 3 1 1 later"}, rowTexts(page["cursors"], "partition", "nextOffset", "pending", "attempts", "retriesUsed", "lastError"))
	waiting := page["cursors"].([]any)[0].(object)
	require.GreaterOrEqual(t, waiting["lagSeconds"], 7200.0)
	require.True(t, requireInstant(t, waiting["until"]).After(requireInstant(t, waiting["failedAt"])))
	require.Equal(t, object{"halted": 1.0, "paused": 1.0, "waiting": 1.0, "leased": 1.0, "pending": 1.0, "caught_up": 1.0}, page["states"])
	require.Empty(t, getObject(t, o.b, groupPath("stranger", "queues", o.queue, "cursors"))["cursors"])

	require.Equal(t, []string{"halted 19 6 5 1 1 1 1"}, rowTexts(getObject(t, o.b, resourcesPath+"consumer-groups?queue="+o.queue)["groups"],
		"state", "pending", "partitions", "partitionsPending", "partitionsLeased", "partitionsWaiting", "partitionsHalted", "partitionsPaused"))
}

func TestAPartitionShowsEveryGroup(t *testing.T) {
	t.Parallel()
	o := newOperator(t, haltAtOnce)
	o.b.Pop(t, o.queue, "consumerGroup=audit&subscriptionMode=all&conflation=true")
	o.b.PushEach(t, o.queue, "eu/7", 3)
	o.fail("eu/7")
	o.do("eu/7", "skip", "")
	o.fail("eu/7")
	for _, name := range []string{"eu/7", "eu%2F7"} {
		p := getObject(t, o.b, resourcesPath+"queues/"+o.queue+"/partitions/"+name)
		require.Equal(t, object{"id": o.b.DB.PartitionID(t, o.queue, "eu/7"), "firstOffset": 0.0, "lastOffset": 2.0, "messages": 3.0, "deadLetters": 1.0, "haltedGroups": 1.0},
			part(p, "id", "firstOffset", "lastOffset", "messages", "deadLetters", "haltedGroups"))
		require.Equal(t, []string{"audit true pending 0 3 <nil> 2 true <nil>", o.group + " true halted 1 2 1 1 false no stock"},
			rowTexts(p["groups"], "consumerGroup", "hasCursor", "state", "nextOffset", "pending", "haltedOffset", "skipOffset", "conflation", "lastError"))
	}
	o.do("eu/7", "pause", "")
	paused := getObject(t, o.b, resourcesPath+"queues/"+o.queue+"/partitions/eu/7")
	require.Equal(t, object{"pausedGroups": 1.0, "waitingGroups": 0.0}, part(paused, "pausedGroups", "waitingGroups"))
	require.Equal(t, []string{"pending false", "halted true"}, rowTexts(paused["groups"], "state", "partitionPaused"))
	for _, path := range []string{o.queue + "/partitions/eu", o.queue + "-not/partitions/eu/7"} {
		require.Equal(t, http.StatusNotFound, o.b.Get(t, resourcesPath+"queues/"+path).Status, path)
	}
}

func TestPartitionsAreFoundByTheStartOfTheirName(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	key, other := q+"%", q+"-2"
	for _, name := range []string{key + "1", key, q + "x", key + "0"} {
		b.PushEach(t, q, name, 2)
	}
	b.PushEach(t, other, key, 1)
	b.PushEach(t, other, key+"0", 1)
	b.PushEach(t, other+"2", key, 1)
	find := func(query string) []string {
		return pagedRows(t, b, resourcesPath+"partitions?"+query, "partitions", "name", "queue", "pending")
	}
	require.Equal(t, []string{
		key + " " + q + " 2", key + " " + other + " 1", key + " " + other + "2 1", key + "0 " + q + " 2", key + "0 " + other + " 1", key + "1 " + q + " 2",
	}, find("name="+url.QueryEscape(key)))
	require.Equal(t, []string{key + "0 " + other + " 1"}, find("queue="+other+"&name="+url.QueryEscape(key+"0")))
	require.Len(t, find("queue="+q), 4)
	require.Empty(t, find("queue="+q+"-not"))
}

func TestGroupsAreListedWorstFirst(t *testing.T) {
	t.Parallel()
	o := newOperator(t, haltAtOnce)
	as := func(name string) operator { return operator{t, o.b, o.queue, o.queue + "-" + name} }
	as("absent").requireNothing() // subscribed, and never given a cursor
	for _, partition := range []string{"old", "new"} {
		o.b.PushEach(t, o.queue, partition, 2)
	}
	o.backdate("old", 3600)
	as("done").do("", "seek", `{"toEnd":true}`)
	as("busy").do("", "seek", `{"toEnd":true}`)
	as("busy").do("new", "seek", `{"offset":1}`)
	as("stopped").fail("new")
	as("resting").do("", "pause", "")

	path := resourcesPath + "consumer-groups?name=" + strings.ToUpper(o.queue)
	want := func(rows ...string) []string {
		for i := range rows {
			rows[i] = o.queue + "-" + rows[i]
		}
		return rows
	}
	worst := want("stopped halted 2", "absent lagging 4", "busy pending 1", "done caught_up 0", "resting paused 0")
	harness.Eventually(t, 30*time.Second, "the list of all queues is computed again", func() bool {
		return slices.Equal(worst, pagedRows(t, o.b, path, "groups", "name", "state", "pending"))
	})
	path += "&queue=" + o.queue
	require.Equal(t, want("absent", "stopped", "busy", "done", "resting"), pagedRows(t, o.b, path+"&sort=pending", "groups", "name"))
	require.Equal(t, want("absent", "busy", "done", "resting", "stopped"), pagedRows(t, o.b, path+"&sort=name", "groups", "name"))
	require.Equal(t, want("busy"), pagedRows(t, o.b, path+"&consumerGroup="+as("busy").group, "groups", "name"))
	page := getObject(t, o.b, path+"&state=lagging")
	require.Equal(t, want("absent"), rowTexts(page["groups"], "name"))
	require.Equal(t, object{"total": 1.0, "states": object{"halted": 1.0, "paused": 1.0, "lagging": 1.0, "pending": 1.0, "caught_up": 1.0}}, part(page, "total", "states"))
}

func TestAPreviewOfASeekCountsAndChangesNothing(t *testing.T) {
	t.Parallel()
	o := partitionsInEveryState(t)
	cursors := func() []string {
		return pagedRows(t, o.b, o.path("", "cursors")+"?sort=name", "cursors", "state", "hasCursor", "nextOffset", "leaseExpiresAt")
	}
	before := cursors()
	for _, c := range []struct{ partition, target, want string }{
		{"", `"toEnd":true`, "5 19 0 1 1"},
		{"", `"toStart":true`, "2 0 2 1 1"},
		{"", `"timestamp":"30m ago"`, "3 9 1 1 1"},
		{"leased", `"offset":3`, "1 3 0 1 0"},
		{"waiting", `"offset":0`, "1 0 1 0 0"},
		{"a/halted", `"toStart":true`, "0 0 0 0 1"},
	} {
		got := o.do(c.partition, "seek-preview", `{`+c.target+`}`)
		require.Equal(t, []string{c.want}, rowTexts([]any{got}, "partitions", "skipped", "redelivered", "leasesEnded", "haltsEnded"), c)
	}
	o.want(http.StatusBadRequest, "leased", "seek-preview", `{"offset":6}`)
	o.want(http.StatusBadRequest, "", "seek-preview", `{}`)
	requireBadPost(t, o.b, o.path("leased", "seek"), `{"toEnd":true,"dryRun":true}`, "seek-preview")
	o.want(http.StatusNotFound, "missing", "seek-preview", `{"toEnd":true}`)
	operator{t, o.b, o.queue + "-not", o.group}.want(http.StatusNotFound, "", "seek-preview", `{"toEnd":true}`)
	require.Equal(t, before, cursors())

	o.do("", "seek", `{"timestamp":"30m ago"}`)
	require.Equal(t, []string{"11"}, rowTexts(getObject(t, o.b, resourcesPath+"consumer-groups?queue="+o.queue)["groups"], "pending"), "19 - 9 + 1")
}

func TestRetentionNamesTheGroupsThatDelayDeletion(t *testing.T) {
	t.Parallel()
	const rule = `{"retentionEnabled":true,"completedRetentionSeconds":600}`
	o := newOperator(t, rule)
	o.b.PushEach(t, o.queue, "p", 3)
	o.b.AckOK(t, o.group, o.next().Ack("completed"))
	o.b.PushEach(t, o.queue, "unread", 4)
	operator{t, o.b, o.queue, "done"}.do("", "seek", `{"toEnd":true}`)
	o.backdate("p", 7200)
	o.backdate("unread", 3600)
	o.b.PushEach(t, o.queue, "p", 5) // too young to be deleted
	for suffix, options := range map[string]string{"-a-off": `{"completedRetentionSeconds":600}`, "-z-unread": rule} {
		other := operator{t, o.b, o.queue + suffix, ""}
		o.b.Configure(t, other.queue, options)
		o.b.PushEach(t, other.queue, "p", 1)
		other.backdate("p", 1800)
	}

	require.Equal(t, []string{o.queue, o.queue + "-z-unread", o.queue + "-a-off"}, pagedRows(t, o.b, resourcesPath+"retention?name="+o.queue, "queues", "queue"))
	keptFor := func(queue string) any {
		return getObject(t, o.b, resourcesPath+"retention?queue="+queue)["queues"].([]any)[0].(object)["keptFor"]
	}
	require.Equal(t, []string{o.group + " 6 2 p"}, rowTexts(keptFor(o.queue), "consumerGroup", "messages", "partitions", "oldestPartition"))
	require.InDelta(t, 6600+250, keptFor(o.queue).([]any)[0].(object)["overdueSeconds"], 250)
	require.Equal(t, []string{"<nil> 1"}, rowTexts(keptFor(o.queue+"-z-unread"), "consumerGroup", "messages"))
	require.Empty(t, keptFor(o.queue+"-a-off"))

	for limit, want := range map[int]string{1: "true 2", 2: "false 6"} {
		require.Equal(t, want, harness.Value[string](t, o.b.DB, `SELECT format('%s %s', p #> '{queues,0,truncated}', p #> '{queues,0,keptFor,0,messages}')
			FROM queen.queues AS q, queen.retention_page_v1(q.tenant_id, q.name, NULL, 0, NULL, 1, $2) AS p WHERE q.name = $1`, o.queue, limit))
	}
}

func TestQueuesAreListedInPages(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	b.PushEach(t, q+"-b", "p", 2)
	b.AckOK(t, "g", b.Pop(t, q+"-b", "consumerGroup=g&subscriptionMode=all&batch=1").Acks("dlq")...)
	b.PushEach(t, q+"-c", "p", 3)
	b.PushEach(t, q+"-c", "other", 1)
	b.Configure(t, q+"-a", `{"task":"`+q+`"}`)
	path := resourcesPath + "queues?name=" + strings.ToUpper(q)
	harness.Eventually(t, 30*time.Second, "the statistics include the queues", func() bool { // a refresh skips rows that another one writes
		postOK(t, b, "/api/v1/stats/refresh", `{}`)
		return slices.Equal([]string{"0", "1", "2"}, pagedRows(t, b, path, "queues", "partitions"))
	})
	for query, order := range map[string]string{
		"": "abc", "&sort=pending": "cba", "&sort=lag": "bca", "&sort=deadLetters": "bac", "&sort=partitions": "cba", "&task=" + q: "a",
	} {
		require.Equal(t, order, strings.ReplaceAll(strings.Join(pagedRows(t, b, path+query, "queues", "name"), ""), q+"-", ""), query)
	}
	b.DB.Exec(t, `UPDATE queen.stats SET retained_bytes = 1 << 30 WHERE queue_id = (SELECT id FROM queen.queues WHERE name = $1)`, q+"-b")
	page := getObject(t, b, path+"&sort=size&limit=1")
	require.Equal(t, []string{q + "-b"}, rowTexts(page["queues"], "name"))
	require.EqualValues(t, 3, page["total"])
	require.NotContains(t, getObject(t, b, resourcesPath+"queues?limit=1"), "total", "limit alone does not ask for a page")
}

func TestPagedListsRejectBadValues(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	cursors := groupPath("g", "queues", q, "cursors") + "?"
	for path, text := range map[string]string{
		resourcesPath + "queues?sort=age":            "one of name, pending, lag, deadLetters, size, partitions",
		resourcesPath + "queues?sort=name&limit=0":   "limit",
		resourcesPath + "queues?after=orders":        "earlier page",
		resourcesPath + "queues?name=%00":            "NUL",
		resourcesPath + "partitions":                 "name or queue is required",
		resourcesPath + "partitions?name=%ff":        "UTF-8",
		resourcesPath + "retention?after=1x.a":       "earlier page",
		resourcesPath + "consumer-groups?after=1.a":  "earlier page",
		resourcesPath + "consumer-groups?state=dead": "one of halted, paused, lagging, pending, caught_up",
		cursors + "sort=size":                        "one of lag, pending, name",
		cursors + "state=stuck":                      "one of halted, paused, waiting, leased, pending, caught_up",
	} {
		res := b.Get(t, path)
		require.Equal(t, http.StatusBadRequest, res.Status, path)
		require.Contains(t, res.ErrorText(t), text, path)
	}
	require.Equal(t, http.StatusNotFound, b.Get(t, cursors).Status)
}
