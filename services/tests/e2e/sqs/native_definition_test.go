package sqs_test

import (
	"maps"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// settable returns the attributes of a queue without those that only describe it.
func (q queue) settable(t *testing.T) attrs {
	all := q.attributes(t)
	maps.DeleteFunc(all, func(name, _ string) bool {
		return strings.HasSuffix(name, "Timestamp") || strings.HasPrefix(name, "Approximate")
	})
	return all
}

func TestExportAndApplyCopyTheAttributesAndTags(t *testing.T) {
	t.Parallel()
	from, to := start(t, options{Encryption: true}), start(t, options{Encryption: true})
	dead := from.api.create(t, "z-dead.fifo", attrs{"FifoQueue": "true", "RedriveAllowPolicy": `{"redrivePermission":"allowAll"}`})
	from.Configure(t, "adopted", `{"retryLimit":7}`)
	queues := []queue{
		dead,
		from.api.create(t, "a.fifo", merged(redriveTo(dead, 3), attrs{
			"FifoQueue": "true", "ContentBasedDeduplication": "true", "DelaySeconds": "5", "MessageRetentionPeriod": "600", "KmsMasterKeyId": "alias/a",
			"DeduplicationScope": "messageGroup", "FifoThroughputLimit": "perMessageGroupId", "KmsDataKeyReusePeriodSeconds": "90",
		})),
		from.api.create(t, "adopted", attrs{"MessageRetentionPeriod": "120", "DelaySeconds": "7", "SqsManagedSseEnabled": "true"}),
		from.api.create(t, "plain", nil),
		from.api.create(t, "replayed", attrs{"VisibilityTimeout": "0", "MaximumMessageSize": "2048", "ReceiveMessageWaitTimeSeconds": "3"}),
	}
	from.Configure(t, "replayed", `{"retentionSeconds":2592000,"completedRetentionSeconds":0,"partitionIdleSeconds":0}`)
	from.api.raw().expect(t, "", "TagQueue", dead.with(params{"Tags": attrs{"team": "007"}}))

	exported := from.queenctl(t, 0, "", "queue export")
	to.queenctl(t, 0, exported, "apply -f -")
	require.Equal(t, exported, to.queenctl(t, 0, "", "queue export"))
	require.Contains(t, exported, "007")
	for _, s := range []*stack{from, to} {
		require.Equal(t, len(queues), strings.Count(s.queenctl(t, 0, exported, "apply -f - -o table"), " unchanged\n"))
	}
	for _, q := range queues {
		want := q.settable(t)
		require.Equal(t, want, q.via(to.api).settable(t))
		from.queenctl(t, 0, "name: "+q.name, "apply -f -")
		require.Equal(t, want, q.settable(t), "a document without sqs keeps the attributes")
	}

	const edited = "name: replayed\nsqs: {attributes: {VisibilityTimeout: 45}, tags: {a: b}}"
	require.Equal(t, `Queue replayed changed
  - sqs.attributes.MaximumMessageSize: "2048" -> "1048576" (default)
  - sqs.attributes.ReceiveMessageWaitTimeSeconds: "3" -> "0" (default)
  ~ sqs.attributes.VisibilityTimeout: "0" -> "45"
  + sqs.tags.a: "b"
`, to.queenctl(t, 0, edited, "apply -f - -o table"))
	require.Equal(t, "Queue replayed unchanged\n", to.queenctl(t, 0, edited, "apply -f - -o table"))
	to.queenctl(t, 0, to.queenctl(t, 0, "", "queue describe plain -o yaml"), "apply -f -")
	require.Contains(t, to.queenctl(t, 1, "name: q\nsqs: {attributes: {VisibilityTimout: 1}}", "apply -f -"), "VisibilityTimeout")
}

func TestAnOmittedAttributeEndsNoProtection(t *testing.T) {
	t.Parallel()
	s := shared(t)
	protections := merged(redriveTo(s.api.fifo(t, nil), 3), attrs{
		"MessageRetentionPeriod": "1209600", "RedriveAllowPolicy": `{"redrivePermission":"denyAll"}`,
		"DelaySeconds": "5", "ContentBasedDeduplication": "true", "DeduplicationScope": "messageGroup",
	})
	for way, define := range map[string]func(q queue, attributes params){
		"apply": func(q queue, attributes params) {
			document := toJSON(t, params{"name": q.name, "sqs": params{"attributes": attributes}})
			s.queenctl(t, 0, document, "apply -f -")
			require.Equal(t, "Queue "+q.name+" unchanged\n", s.queenctl(t, 0, document, "apply -f - --dry-run -o table"))
		},
		"put": func(q queue, attributes params) {
			require.Equal(t, http.StatusOK, s.Put(t, "/api/v1/resources/queues/"+q.name+"/sqs", toJSON(t, params{"attributes": attributes})).Status)
		},
	} {
		q := s.api.create(t, uniqueName()+".fifo", attrs{"FifoQueue": "true"})
		plain, exported := q.settable(t), s.queenctl(t, 0, "", "queue export "+q.name)
		for _, empty := range []any{nil, ""} {
			q.set(t, protections)
			define(q, params{"VisibilityTimeout": 60})
			require.Equal(t, merged(merged(plain, protections), attrs{"VisibilityTimeout": "60"}), q.settable(t), way)
			reset := params{}
			for name := range protections {
				reset[name] = empty
			}
			define(q, reset)
			require.Equal(t, plain, q.settable(t), way)
		}
		q.set(t, protections)
		s.queenctl(t, 0, exported, "apply -f -")
		require.Equal(t, plain, q.settable(t), "an export names the defaults that an omission would not restore")
	}
}

func TestApplyKnowsTheDefaultOfEveryAttribute(t *testing.T) {
	t.Parallel()
	s := shared(t)
	q := s.api.create(t, uniqueName()+".fifo", attrs{"FifoQueue": "true"})
	all := q.settable(t)
	delete(all, "QueueArn")
	document := toJSON(t, params{"name": q.name, "sqs": params{"attributes": all}})
	require.Equal(t, "Queue "+q.name+" unchanged\n", s.queenctl(t, 0, document, "apply -f - --dry-run -o table"))
}

func TestDefinitionIsValidatedLikeCreateQueue(t *testing.T) {
	t.Parallel()
	s, name := shared(t), uniqueName()
	path := "/api/v1/resources/queues/" + name + "/sqs"
	for body, problem := range map[string]string{
		`{"attributes":{"VisibilityTimeout":"-1"}}`: "43200", `{"attributes":{"Color":"red"}}`: "Color", `{"attribute":{}}`: "attributes",
		`{"attributes":{"Policy":{}}}`: "JSON text", `{"tags":[]}`: "object", `{"attributes":{"FifoQueue":true}}`: ".fifo",
	} {
		res := s.Put(t, path, body)
		require.Equal(t, http.StatusBadRequest, res.Status, body)
		require.Contains(t, string(res.Body), problem)
	}
	require.Equal(t, http.StatusBadRequest, s.Put(t, "/api/v1/resources/queues/a.b/sqs", `{}`).Status)
	require.Equal(t, http.StatusNotFound, s.Get(t, path).Status)
	require.JSONEq(t, `{"attributes":{"VisibilityTimeout":"5","MessageRetentionPeriod":"345600"},"tags":{}}`,
		string(s.Put(t, path, `{"attributes":{"VisibilityTimeout":5}}`).Body))
}

func TestApplyDoesNotLetAnOptionUndoAnAttribute(t *testing.T) {
	t.Parallel()
	s := start(t, options{Encryption: true})
	q := s.api.create(t, "q.fifo", attrs{"FifoQueue": "true"})
	before := q.settable(t)
	for option, attribute := range map[string]string{
		"retentionSeconds: 100": "MessageRetentionPeriod: 200", "retentionSeconds: 2000000": "MessageRetentionPeriod: 200",
		"maxWaitTimeSeconds: 100": "MessageRetentionPeriod: 200", "delayedProcessing: 0": "DelaySeconds: 30",
		"encryptionEnabled: false": "KmsMasterKeyId: k", "encryptionEnabled: true": "SqsManagedSseEnabled: false",
	} {
		require.Contains(t, s.queenctl(t, 1, "name: q.fifo\nconfig: {"+option+"}\nsqs: {attributes: {"+attribute+"}}", "apply -f -"), "contradicts config.")
	}
	require.Equal(t, before, q.settable(t))

	edited := strings.Replace(s.queenctl(t, 0, "", "queue export"), `MessageRetentionPeriod: "345600"`, `MessageRetentionPeriod: 1209600
    SqsManagedSseEnabled: true`, 1)
	s.queenctl(t, 0, edited, "apply -f -")
	require.Equal(t, merged(before, attrs{"MessageRetentionPeriod": "1209600", "SqsManagedSseEnabled": "true"}), q.settable(t))
	s.queenctl(t, 0, "name: q.fifo\nsqs: {}", "apply -f -")
	require.Equal(t, "true", q.settable(t)["SqsManagedSseEnabled"])
}

func TestApplyMakesANewQueueAsCreateQueueDoes(t *testing.T) {
	t.Parallel()
	s, name := shared(t), uniqueName()
	s.queenctl(t, 1, "name: "+name+"\nsqs: {attributes: {VisibilityTimeout: 99999}}", "apply -f -")
	require.Equal(t, http.StatusNotFound, s.Get(t, "/api/v1/resources/queues/"+name).Status)

	s.queenctl(t, 0, "name: "+name+"\nsqs: {}", "apply -f -")
	created := s.api.standard(t, nil).name
	options := func(queue string) any { return s.Get(t, "/api/v1/resources/queues/"+queue).Object(t)["options"] }
	require.NotNil(t, options(created))
	require.Equal(t, options(created), options(name))
}
