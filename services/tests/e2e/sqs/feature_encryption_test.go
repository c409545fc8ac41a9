package sqs_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

// storesInTheClear reports whether the text is in one of the queue's segments, which must exist.
func (s *stack) storesInTheClear(t *testing.T, q queue, text string) bool {
	t.Helper()
	reader, err := segment.NewReader(0)
	require.NoError(t, err)
	blobs := harness.Value[[][]byte](t, s.DB, `SELECT array_agg(blob) FROM queen.log_segments WHERE partition_id IN `+partitionsOfQueue, q.name)
	require.NotEmpty(t, blobs)
	return slices.ContainsFunc(blobs, func(blob []byte) bool {
		raw, err := reader.Expand(blob)
		require.NoError(t, err)
		return strings.Contains(string(raw), text)
	})
}

func TestEncryptedQueuesStoreNoPlainText(t *testing.T) { //nolint:tparallel // the logs are checked after the subtests
	t.Parallel()
	s := start(t, options{Encryption: true, Setup: harness.Setup{Brokers: 2, NoMesh: true}})
	const secret = "MARKER-of-a-secret"
	encrypted := attrs{"SqsManagedSseEnabled": "true"}

	t.Run("from the moment of the change, on every broker", func(t *testing.T) {
		q := s.on(t, 0).standard(t, nil)
		q.send(t, "public text")
		q.via(s.on(t, 1)).set(t, attrs{"KmsMasterKeyId": "alias/any"})
		q.send(t, secret)
		require.True(t, s.storesInTheClear(t, q, "public text"))
		require.False(t, s.storesInTheClear(t, q, secret))
		require.ElementsMatch(t, []string{"public text", secret}, bodiesOf(q.await(t, 2)))
		require.Contains(t, s.readNatively(t, q, 2).Payloads(), `"`+secret+`"`)
	})
	for name, pair := range map[string][2]attrs{"to a plain queue": {encrypted, nil}, "from a plain queue": {nil, encrypted}} {
		t.Run("through a redrive "+name+" and back", func(t *testing.T) {
			source, dead := pair[0], s.api.standard(t, pair[1])
			q := s.api.standard(t, merged(redriveTo(dead, 1), source))
			q.send(t, secret)
			q.release(t, q.await(t, 1)...)
			require.Empty(t, q.receive(t, 1))
			moved := dead.await(t, 1)
			require.Equal(t, secret, *moved[0].Body)
			require.False(t, s.storesInTheClear(t, dead, secret))

			dead.release(t, moved...)
			_, err := s.api.StartMessageMoveTask(t.Context(), &sqs.StartMessageMoveTaskInput{SourceArn: &dead.arn})
			require.NoError(t, err)
			require.Equal(t, secret, *q.await(t, 1)[0].Body)
			require.Equal(t, source == nil, s.storesInTheClear(t, q, secret))
		})
	}
	t.Run("also for a message from before the change", func(t *testing.T) {
		dead := s.api.standard(t, nil)
		q := s.api.standard(t, redriveTo(dead, 1))
		q.send(t, secret)
		q.set(t, encrypted)
		q.release(t, q.await(t, 1)...)
		require.Empty(t, q.receive(t, 1))
		require.Equal(t, secret, *dead.await(t, 1)[0].Body)
		require.False(t, s.storesInTheClear(t, dead, secret))
	})
	for _, b := range s.Each {
		require.NotContains(t, b.Log(), secret)
	}
}

func TestEncryptionReadsBackAsOnOnlyIfItIs(t *testing.T) {
	t.Parallel()
	keyless, s := shared(t), start(t, options{Encryption: true})
	for _, asked := range []attrs{{"SqsManagedSseEnabled": "true"}, {"KmsMasterKeyId": "alias/any"}} {
		requireOff := func(q queue) {
			got := q.attributes(t)
			require.Equal(t, []string{"false", "", ""}, []string{got["SqsManagedSseEnabled"], got["KmsMasterKeyId"], got["KmsDataKeyReusePeriodSeconds"]})
		}
		q := keyless.api.standard(t, nil)
		_, createErr := keyless.api.CreateQueue(t.Context(), &sqs.CreateQueueInput{QueueName: new(uniqueName()), Attributes: asked})
		_, setErr := keyless.api.SetQueueAttributes(t.Context(), &sqs.SetQueueAttributesInput{QueueUrl: &q.url, Attributes: asked})
		for _, err := range []error{createErr, setErr} {
			require.ErrorContains(t, err, "InvalidAttributeValue")
			require.ErrorContains(t, err, "QUEEN_ENCRYPTION_KEY")
		}
		requireOff(q)

		q = s.api.create(t, uniqueName(), asked)
		s.Configure(t, q.name, `{}`)
		require.Subset(t, q.attributes(t), asked)
		q.set(t, attrs{"SqsManagedSseEnabled": "false", "KmsMasterKeyId": ""})
		s.api.create(t, q.name, attrs{"SqsManagedSseEnabled": "false"})
		require.Equal(t, "true", q.attributes(t)["SqsManagedSseEnabled"])
		require.Equal(t, true, s.Delete(t, "/api/v1/resources/queues/"+q.name+"/encryption").Object(t)["changed"])
		requireOff(q)
		q.set(t, asked)
		require.Subset(t, q.attributes(t), asked)
	}
}

func TestOfQueenctlOnlyEndEncryptionEndsIt(t *testing.T) {
	t.Parallel()
	s := start(t, options{Encryption: true})
	encrypts := func(queue string) any {
		return s.Get(t, "/api/v1/resources/queues/"+queue).Object(t)["options"].(map[string]any)["encryptionEnabled"]
	}
	s.queenctl(t, 0, `
- {kind: QueueDefaults, config: {encryptionEnabled: true}}
- {name: omitted}
- {name: declined}
- {name: bare-sqs, sqs: {attributes: {KmsMasterKeyId: any}}}
- {name: declined-sqs, sqs: {}}`, "apply -f -")
	const later = `
- {kind: QueueDefaults, config: {retryLimit: 4}}
- {name: omitted, config: {retryLimit: 5}}
- {name: declined, config: {encryptionEnabled: false}}
- {name: bare-sqs, sqs: {}}
- {name: declined-sqs, sqs: {attributes: {SqsManagedSseEnabled: false}}}
- {name: new, config: {encryptionEnabled: false}}`
	s.queenctl(t, 0, later, "apply -f -")
	again := s.queenctl(t, 0, later, "apply -f - -o json")
	require.Equal(t, 6, strings.Count(again, `"unchanged"`), again)
	require.Equal(t, 3, strings.Count(again, ": encryptionEnabled stays on"), again)

	require.Contains(t, s.queenctl(t, 0, "", "queue configure new --encrypt=false -o json"), "stays on")
	s.queenctl(t, 0, "", "defaults set --recommended")
	require.Equal(t, "true\n", s.queenctl(t, 0, "", "defaults get -o jsonpath=.effective.encryptionEnabled"))
	s.queenctl(t, 0, "", "defaults set --encrypt=false")
	s.queenctl(t, 0, "", "defaults apply --yes")
	s.queenctl(t, 1, "", "queue end-encryption new")
	for _, queue := range []string{"omitted", "declined", "bare-sqs", "declined-sqs", "new"} {
		require.Equal(t, true, encrypts(queue), queue)
	}
	s.queenctl(t, 0, "", "queue end-encryption new --yes")
	require.Equal(t, false, encrypts("new"))
}
