package sqs_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/testing/certtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestEachRoleHasItsActions(t *testing.T) {
	t.Parallel()
	s := shared(t)
	for role, left := range map[string]counts{"read-write": {visible: 1, inFlight: 1}, "read-only": {inFlight: 1}, "write-only": {visible: 2, inFlight: 1}} {
		t.Run(role, func(t *testing.T) {
			t.Parallel()
			c, q := s.as(t, roleKey(role)).raw(), s.api.standard(t, nil)
			for _, call := range everyAction(q, *q.oneInFlight(t).ReceiptHandle) {
				code := "AccessDenied"
				if strings.Contains(call.roles, role) {
					code = call.usualCode()
				}
				c.expect(t, code, call.action, call.p)
			}
			require.Equal(t, left, q.counts(t))
		})
	}
}

func TestARequestNeedsAKnownKeyAndItsSignature(t *testing.T) {
	t.Parallel()
	eachProtocol(t, func(t *testing.T, c rawClient) {
		q := c.standard(t, nil)
		send := func() *http.Request { return c.build(c.client, t, "SendMessage", q.with(params{"MessageBody": "x"})) }
		assert.Equal(t, "MissingAuthenticationToken", c.exchange(t, send()).code(t))
		for key, code := range map[accessKey]string{
			{ID: "UNKNOWN", Secret: c.key.Secret}: "InvalidClientTokenId", {ID: c.key.ID, Secret: "wrong"}: "SignatureDoesNotMatch", c.key: accepted,
		} {
			assert.Equal(t, code, newClient(t, key, c.origins...).signed(t, send()).code(t))
		}
		require.Equal(t, counts{visible: 1}, q.counts(t))
	})
}

func TestAPresignedURLSendsAMessage(t *testing.T) {
	t.Parallel()
	c := shared(t).api
	q := c.standard(t, nil)
	req := c.request(t, http.MethodGet, q.path()+"?Action=SendMessage&MessageBody=a+b&X-Amz-Expires=3600", "")
	url, _, err := v4.NewSigner().PresignHTTP(t.Context(), c.key.credentials(), req, bodyHash(t, req), "sqs", "eu-south-2", time.Now())
	require.NoError(t, err)
	require.Equal(t, accepted, c.exchange(t, c.request(t, http.MethodGet, strings.TrimPrefix(url, c.origins[0]), "")).code(t))
	require.Equal(t, []string{"a b"}, bodiesOf(q.receive(t, 10)))
}

func TestKeysAreReplacedWithoutARestart(t *testing.T) {
	t.Parallel()
	next := accessKey{ID: "NEXT", Secret: "the next secret", Role: "admin"}
	s := start(t, options{Setup: harness.Setup{Brokers: 1, Env: []string{"LOG_LEVEL=debug"}}})
	require.NoError(t, writeKeys(s.keysFile, next))
	c := s.as(t, next).raw()
	harness.Eventually(t, timeout, "the new key works", func() bool { return c.call(t, "ListQueues", params{}).code(t) == accepted })
	s.api.raw().expect(t, "InvalidClientTokenId", "ListQueues", params{})
	require.NotContains(t, s.Log(), next.Secret)
	require.NotContains(t, s.Log(), s.api.key.Secret)
}

func TestABrokerWithoutKeysAndWithItsOwnURLAndRegion(t *testing.T) {
	t.Parallel()
	env := []string{"QUEEN_SQS_URL=https://sqs.invalid:8443", "QUEEN_SQS_REGION=eu-west-1"}
	s := start(t, options{NoKeys: true, Setup: harness.Setup{Brokers: 1, Env: env}})
	q := s.api.create(t, "orders", nil)
	require.Equal(t, "https://sqs.invalid:8443/000000000000/orders", q.url)
	require.Equal(t, "arn:aws:sqs:eu-west-1:000000000000:orders", q.attributes(t)["QueueArn"])

	for body, code := range map[string]string{"x": accepted, "%01": "InvalidMessageContents"} {
		require.Equal(t, code, s.api.exchange(t, s.api.form(t, q.path(), "Action=SendMessage&MessageBody="+body)).code(t))
	}
	require.Equal(t, "InvalidAction", s.api.exchange(t, s.api.form(t, "/", "Action=Publish")).code(t))
	require.NotEmpty(t, q.await(t, 1)[0].Attributes["SenderId"])
	require.EqualValues(t, 1, s.Metric(t, `queen_sqs_requests_total{action="unknown",code="InvalidAction"}`))
	require.EqualValues(t, 1, s.Metric(t, `queen_sqs_request_duration_seconds_count{action="CreateQueue"}`))
	require.EqualValues(t, 1, s.Metric(t, `queen_sqs_requests_total{action="SendMessage",code="ok"}`))
	require.EqualValues(t, 1, s.Metric(t, `queen_sqs_requests_total{action="SendMessage",code="InvalidMessageContents"}`))
	require.EqualValues(t, 1, s.Metric(t, `queen_sqs_messages_total{event="sent"}`))
}

func TestTheSQSPortUsesTheBrokersTLS(t *testing.T) {
	t.Parallel()
	s, ca := start(t, options{Setup: harness.Setup{Brokers: 1, Ops: true}}), certtest.NewCA(t)
	own, origin := ca.Issue(t, "127.0.0.1"), strings.Replace(s.SQS, "http:", "https:", 1)
	s.RestartWithTLS(t, "QUEEN_TLS_CERT="+own.CertFile, "QUEEN_TLS_KEY="+own.KeyFile, "QUEEN_TLS_CLIENT_CA="+ca.CertFile)
	for _, http2 := range []bool{false, true} {
		c := newClient(t, roleKey("admin"), origin)
		c.transport.TLSClientConfig, c.transport.ForceAttemptHTTP2 = ca.Trust(ca.Issue(t, "client")), http2
		q := c.standard(t, nil)
		require.Equal(t, origin+q.path(), q.url)
		q.delete(t, q.oneInFlight(t))
	}
	anonymous := newClient(t, roleKey("admin"), origin)
	anonymous.transport.TLSClientConfig = ca.Trust(nil)
	for without, c := range map[string]*client{"TLS": s.api, "a certificate": anonymous} {
		_, err := c.ListQueues(t.Context(), &sqs.ListQueuesInput{})
		require.Error(t, err, "without %s", without)
	}
}
