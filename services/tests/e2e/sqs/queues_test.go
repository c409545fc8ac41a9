package sqs_test

import (
	"maps"
	"path"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/tidwall/gjson"
	"golang.org/x/sync/errgroup"

	"github.com/queenmq/queen/services/internal/testing/longtest"
)

func TestQueueNames(t *testing.T) {
	t.Parallel()
	eachProtocol(t, func(t *testing.T, c rawClient) {
		ofLength := func(n int) string { return (uniqueName() + strings.Repeat("aZ0_-", 20))[:n] }
		for name, code := range map[string]string{
			ofLength(80): accepted, "q": accepted, ofLength(81): invalidValue, "a.b": invalidValue, "a/b": invalidValue,
			"a b": invalidValue, "é": invalidValue, "a\n": invalidValue, uniqueName() + ".fifo": invalidValue,
		} {
			c.expect(t, code, "CreateQueue", params{"QueueName": name})
		}
		for name, code := range map[string]string{
			ofLength(75) + ".fifo": accepted, ofLength(76) + ".fifo": invalidValue, uniqueName(): invalidValue, "a.b.fifo": invalidValue,
		} {
			c.expect(t, code, "CreateQueue", params{"QueueName": name, "Attributes": attrs{"FifoQueue": "True"}})
		}
		q := c.standard(t, nil)
		c.expect(t, accepted, "GetQueueUrl", params{"QueueName": q.name, "QueueOwnerAWSAccountId": account})
		c.expect(t, noSuchQueue, "GetQueueUrl", params{"QueueName": strings.ToUpper(q.name)})
	})
}

func TestARepeatedCreationComparesOnlyTheAttributesThatItNames(t *testing.T) {
	t.Parallel()
	c, name := shared(t).api, uniqueName()
	create := func(attributes attrs) error {
		_, err := c.CreateQueue(t.Context(), &sqs.CreateQueueInput{QueueName: &name, Attributes: attributes})
		return err
	}
	var workers errgroup.Group
	for range 8 {
		workers.Go(func() error { return create(attrs{"VisibilityTimeout": "69"}) })
	}
	require.NoError(t, workers.Wait())
	q := c.create(t, name, nil)
	q.send(t, "kept")

	require.NoError(t, create(attrs{"DelaySeconds": "0", "MessageRetentionPeriod": "345600"}), "the defaults")
	require.ErrorAs(t, create(attrs{"DelaySeconds": "1"}), new(*types.QueueNameExists))
	q.set(t, attrs{"VisibilityTimeout": "70"})
	requireCode(t, "QueueAlreadyExists", create(attrs{"VisibilityTimeout": "69"}))
	require.NoError(t, create(attrs{"VisibilityTimeout": "70"}))
	c.raw().expect(t, accepted, "CreateQueue", params{"QueueName": name, "tags": attrs{"team": "a"}})
	require.Equal(t, attrs{"team": "a"}, q.tags(t))
	require.Equal(t, counts{visible: 1}, q.counts(t))
}

func TestADeletedQueueCanBeCreatedAgainEmpty(t *testing.T) {
	t.Parallel()
	c := shared(t).api
	q := c.standard(t, nil)
	q.send(t, "old")
	q.tag(t, attrs{"a": "b"})
	q.deleteQueue(t)

	q = c.create(t, q.name, nil)
	require.Equal(t, "30", q.attributes(t)["VisibilityTimeout"])
	require.Empty(t, q.tags(t))
	q.send(t, "new")
	require.Equal(t, []string{"new"}, bodiesOf(q.receive(t, 10)))
}

func namesOf(urls []string) (names []string) {
	for _, url := range urls {
		names = append(names, path.Base(url))
	}
	return names
}

func TestListingsHavePrefixesAndPages(t *testing.T) {
	t.Parallel()
	s, prefix := shared(t), uniqueName()
	dead, names := s.api.create(t, prefix+"-dead", nil), numbered(prefix+"_", 4)
	for _, name := range names {
		s.api.create(t, name, redriveTo(dead, 1))
	}
	s.Configure(t, prefix+"_native", `{}`)

	var queues, sources [][]string
	for p := sqs.NewListQueuesPaginator(s.api, &sqs.ListQueuesInput{QueueNamePrefix: new(prefix + "_"), MaxResults: new(int32(2))}); p.HasMorePages(); {
		page, err := p.NextPage(t.Context())
		require.NoError(t, err)
		queues = append(queues, namesOf(page.QueueUrls))
	}
	require.Equal(t, [][]string{names[:2], names[2:]}, queues, "_ is no wildcard, and the last page has no token")
	in := sqs.ListDeadLetterSourceQueuesInput{QueueUrl: &dead.url, MaxResults: new(int32(3))}
	for p := sqs.NewListDeadLetterSourceQueuesPaginator(s.api, &in); p.HasMorePages(); {
		page, err := p.NextPage(t.Context())
		require.NoError(t, err)
		sources = append(sources, namesOf(page.QueueUrls))
	}
	require.Equal(t, [][]string{names[:3], names[3:]}, sources)

	eachProtocol(t, func(t *testing.T, c rawClient) {
		for action, p := range map[string]params{"ListQueues": {}, "ListDeadLetterSourceQueues": dead.with(nil)} {
			c.expectRange(t, action, p, "MaxResults", 1, 1000)
			c.expect(t, invalidValue, action, merged(p, params{"MaxResults": 1, "NextToken": "not a token"}))
		}
	})
}

func TestAListingWithoutMaxResultsEndsAtAThousandQueues(t *testing.T) {
	t.Parallel()
	longtest.Skip(t)
	c := start(t, options{}).api
	for _, name := range numbered("q", 1001) {
		c.create(t, name, nil)
	}
	for _, limit := range []*int32{nil, new(int32(1000))} {
		out, err := c.ListQueues(t.Context(), &sqs.ListQueuesInput{MaxResults: limit})
		require.NoError(t, err)
		require.Len(t, out.QueueUrls, 1000)
		require.Equal(t, limit != nil, out.NextToken != nil)
	}
}

// requireTimestamp checks that a number of units since 1970 lies between a time and now.
func requireTimestamp(t testing.TB, text string, unit time.Duration, since time.Time) {
	t.Helper()
	n, err := strconv.ParseInt(text, 10, 64)
	require.NoError(t, err)
	require.WithinRange(t, time.Unix(0, n*int64(unit)), since.Add(-time.Second), time.Now().Add(time.Second))
}

func TestDefaultAttributes(t *testing.T) {
	t.Parallel()
	c, began := shared(t).api, time.Now()
	standard := attrs{
		"VisibilityTimeout": "30", "DelaySeconds": "0", "ReceiveMessageWaitTimeSeconds": "0", "MaximumMessageSize": "1048576",
		"MessageRetentionPeriod": "345600", "SqsManagedSseEnabled": "false",
		"ApproximateNumberOfMessages": "0", "ApproximateNumberOfMessagesNotVisible": "0", "ApproximateNumberOfMessagesDelayed": "0",
	}
	fifo := merged(standard, attrs{"FifoQueue": "true", "ContentBasedDeduplication": "false", "DeduplicationScope": "queue", "FifoThroughputLimit": "perQueue"})
	for q, want := range map[queue]attrs{c.create(t, uniqueName(), nil): standard, c.create(t, uniqueName()+".fifo", attrs{"FifoQueue": "true"}): fifo} {
		got := q.attributes(t)
		for _, name := range []string{"CreatedTimestamp", "LastModifiedTimestamp"} {
			requireTimestamp(t, got[name], time.Second, began)
			delete(got, name)
		}
		require.Equal(t, merged(want, attrs{"QueueArn": q.arn}), got)
	}
}

func TestRangesOfQueueAttributes(t *testing.T) {
	t.Parallel()
	c := start(t, options{Encryption: true}).api.raw()
	want := attrs{"KmsMasterKeyId": "alias/key"}
	q, rejected := c.standard(t, want), uniqueName()
	for name, limits := range map[string][2]int{
		"VisibilityTimeout": {0, 43200}, "DelaySeconds": {0, 900}, "ReceiveMessageWaitTimeSeconds": {0, 20},
		"MaximumMessageSize": {1024, 1048576}, "MessageRetentionPeriod": {60, 1209600}, "KmsDataKeyReusePeriodSeconds": {60, 86400},
	} {
		for _, limit := range limits {
			want[name] = strconv.Itoa(limit)
			q.set(t, attrs{name: want[name]})
			require.Subset(t, q.attributes(t), want)
		}
		for _, value := range []string{strconv.Itoa(limits[0] - 1), strconv.Itoa(limits[1] + 1), "1.5", "ten"} {
			c.expect(t, "InvalidAttributeValue", "SetQueueAttributes", q.with(params{"Attributes": attrs{name: value}}))
			c.expect(t, "InvalidAttributeValue", "CreateQueue", params{"QueueName": rejected, "Attributes": attrs{name: value}})
		}
	}
	require.Subset(t, q.attributes(t), want)
	c.expect(t, noSuchQueue, "GetQueueUrl", params{"QueueName": rejected})
}

func TestInvalidQueueAttributesChangeNothing(t *testing.T) {
	t.Parallel()
	eachProtocol(t, func(t *testing.T, c rawClient) {
		standard, fifo := c.standard(t, nil), c.fifo(t, nil)
		reject := func(q queue, code string, cases ...attrs) {
			for _, attributes := range cases {
				c.expect(t, code, "SetQueueAttributes", q.with(params{"Attributes": merged(attributes, attrs{"DelaySeconds": "5"})}))
			}
			assert.Equal(t, "0", q.attributes(t)["DelaySeconds"])
		}
		reject(standard, "InvalidAttributeName", attrs{"Color": "red"}, attrs{"QueueArn": standard.arn}, attrs{"ApproximateNumberOfMessages": "1"},
			attrs{"FifoQueue": "true"}, attrs{"ContentBasedDeduplication": "true"}, attrs{"DeduplicationScope": "queue"})
		for _, restricts := range []string{
			`{"Statement":[{"Effect":"Allow"},{"Effect":"Deny","Action":"sqs:SendMessage"}]}`, `{"Statement":{"Effect":"Deny"}}`, `{"statement":{"Effect":"Deny"}}`,
			`{"Statement":{"Effect":"Allow","Condition":{"Bool":{"aws:SecureTransport":"true"}}}}`, `{"Statement":{"Effect":"Allow","NotAction":"sqs:PurgeQueue"}}`,
		} {
			reject(standard, "InvalidAttributeValue", attrs{"Policy": restricts})
		}
		reject(standard, "InvalidAttributeValue", attrs{"Policy": "{"}, attrs{"VisibilityTimeout": ""}, attrs{"SqsManagedSseEnabled": "perhaps"},
			attrs{"SqsManagedSseEnabled": "true", "KmsMasterKeyId": "alias/key"})
		reject(fifo, "InvalidAttributeValue", attrs{"FifoQueue": "false"}, attrs{"ContentBasedDeduplication": "perhaps"},
			attrs{"DeduplicationScope": "world"}, attrs{"FifoThroughputLimit": "none"}, attrs{"FifoThroughputLimit": "perMessageGroupId"})
		c.expect(t, "InvalidAttributeName", "GetQueueAttributes", standard.with(params{"AttributeNames": []string{"QueueArn", "Color"}}))
		c.expect(t, accepted, "GetQueueAttributes", standard.with(params{"AttributeNames": []string{"Policy", "RedrivePolicy"}}))
	})
}

func (q queue) tag(t testing.TB, tags attrs) {
	t.Helper()
	_, err := q.api.TagQueue(t.Context(), &sqs.TagQueueInput{QueueUrl: &q.url, Tags: tags})
	require.NoError(t, err)
}

func (q queue) tags(t testing.TB) attrs {
	t.Helper()
	out, err := q.api.ListQueueTags(t.Context(), &sqs.ListQueueTagsInput{QueueUrl: &q.url})
	require.NoError(t, err)
	return out.Tags
}

func TestTags(t *testing.T) {
	t.Parallel()
	eachProtocol(t, func(t *testing.T, c rawClient) {
		name := uniqueName()
		c.expect(t, accepted, "CreateQueue", params{"QueueName": name, "tags": attrs{"team": "a", "old": "b", "kept": "é c"}})
		q := c.create(t, name, nil)
		c.expect(t, accepted, "TagQueue", q.with(params{"Tags": attrs{"team": "d", "Team": ""}}))
		longKey, longValue := strings.Repeat("é", 128), strings.Repeat("é", 256)
		c.expect(t, accepted, "TagQueue", q.with(params{"Tags": attrs{longKey: longValue}}))
		for _, tags := range []attrs{{longKey + "x": "x"}, {"x": longValue + "x"}, {"": "x"}} {
			c.expect(t, invalidValue, "TagQueue", q.with(params{"Tags": tags}))
		}
		c.expect(t, accepted, "UntagQueue", q.with(params{"TagKeys": []string{"old", "unknown", longKey}}))
		want := attrs{"team": "d", "Team": "", "kept": "é c"}
		require.Equal(t, want, q.tags(t))

		more := attrs{}
		for _, key := range numbered("k", 50-len(want)) {
			more[key] = key
		}
		c.expect(t, accepted, "TagQueue", q.with(params{"Tags": more}))
		c.expect(t, invalidValue, "TagQueue", q.with(params{"Tags": attrs{"51st": "x"}}))
		maps.Copy(want, more)
		require.Equal(t, want, q.tags(t))
	})
}

func TestAPolicyHasAtMost20KiB(t *testing.T) {
	t.Parallel()
	q := shared(t).api.standard(t, nil)
	policy := func(size int) attrs {
		return attrs{"Policy": `{"Id":"` + strings.Repeat("x", size-len(`{"Id":""}`)) + `"}`}
	}
	q.set(t, policy(20<<10))
	requireCode(t, "InvalidAttributeValue", q.trySet(t, policy(20<<10+1)))
}

func TestPermissionsEditThePolicy(t *testing.T) {
	t.Parallel()
	q := shared(t).api.standard(t, nil)
	add := func(label string, actions ...string) error {
		_, err := q.api.AddPermission(t.Context(), &sqs.AddPermissionInput{QueueUrl: &q.url, Label: &label, AWSAccountIds: []string{"111122223333"}, Actions: actions})
		return err
	}
	remove := func(label string) error {
		_, err := q.api.RemovePermission(t.Context(), &sqs.RemovePermissionInput{QueueUrl: &q.url, Label: &label})
		return err
	}
	seven := []string{"SendMessage", "ReceiveMessage", "DeleteMessage", "ChangeMessageVisibility", "GetQueueAttributes", "GetQueueUrl", "PurgeQueue"}
	requireCode(t, "OverLimit", add("senders", append(seven, "ListDeadLetterSourceQueues")...))
	requireCode(t, invalidValue, add("senders", "Publish"))
	require.NoError(t, add("senders", seven...))
	require.NoError(t, add("readers", "ReceiveMessage", "DeleteMessage"))
	requireCode(t, invalidValue, add("senders", "PurgeQueue"))
	requireCode(t, invalidValue, remove("unknown"))
	require.JSONEq(t, `["senders","readers"]`, gjson.Get(q.attributes(t)["Policy"], "Statement.#.Sid").Raw)

	require.NoError(t, remove("senders"))
	require.JSONEq(t, `[{"Sid":"readers","Effect":"Allow","Principal":{"AWS":"arn:aws:iam::111122223333:root"},
		"Action":["SQS:ReceiveMessage","SQS:DeleteMessage"],"Resource":"`+q.arn+`"}]`, gjson.Get(q.attributes(t)["Policy"], "Statement").Raw)
	require.NoError(t, remove("readers"))
	require.NotContains(t, q.attributes(t), "Policy")
}
