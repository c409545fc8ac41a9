package app

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/internal/freeport"
	"github.com/queenmq/queen/services/internal/testing/certtest"
	"github.com/queenmq/queen/services/internal/testing/pgtest"
)

func TestSQSPortSharesTLSMetricsAndTheStop(t *testing.T) {
	t.Parallel()
	ca := certtest.NewCA(t)
	cert, cfg := ca.Issue(t, "127.0.0.1"), configFor(pgtest.Empty(t))
	cfg.TLS, cfg.SQS.Port = config.TLS{Cert: cert.CertFile, Key: cert.KeyFile}, freeport.For(t)
	b := serve(t, cfg)
	b.client.Transport = &http.Transport{TLSClientConfig: ca.Trust(nil), ForceAttemptHTTP2: true}
	origin := "https://" + cfg.SQSAddr()

	_, body := b.get(http.MethodPost, origin, "Action=CreateQueue&QueueName=q")
	require.Contains(t, body, "<QueueUrl>"+origin+"/000000000000/q<")
	b.get(http.MethodPost, origin+"/q", "Action=SendMessage&MessageBody=%ff")
	b.get(http.MethodPost, origin, "Action=Publish")
	_, body = b.get(http.MethodGet, "http://"+b.ops.Addr()+"/metrics", "")
	for _, line := range []string{
		`queen_sqs_requests_total{action="CreateQueue",code="ok"} 1`,
		`queen_sqs_requests_total{action="SendMessage",code="InvalidMessageContents"} 1`,
		`queen_sqs_requests_total{action="unknown",code="InvalidAction"} 1`,
		`queen_sqs_request_duration_seconds_count{action="CreateQueue"} 1`,
	} {
		require.Contains(t, body, line)
	}

	require.NoError(t, b.stop())
	_, err := b.client.Get(origin)
	require.Error(t, err)
}

func TestSQSPortReloadsItsKeys(t *testing.T) {
	t.Parallel()
	cfg := configFor(pgtest.Empty(t))
	cfg.SQS = config.SQS{Port: freeport.For(t), KeysFile: filepath.Join(t.TempDir(), "keys.json")}
	require.NoError(t, os.WriteFile(cfg.SQS.KeysFile, []byte("[]"), 0o600))
	b := serve(t, cfg)
	now := time.Now().UTC().Format("20060102T150405Z")
	rejects := func(code string) bool {
		_, body := b.get(http.MethodGet, "http://"+cfg.SQSAddr()+"/?Action=ListQueues&X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-SignedHeaders=host"+
			"&X-Amz-Signature=00&X-Amz-Date="+now+"&X-Amz-Credential=app/"+now[:8]+"/us-east-1/sqs/aws4_request", "")
		return strings.Contains(body, code)
	}
	require.True(t, rejects("InvalidClientTokenId"))
	require.NoError(t, os.WriteFile(cfg.SQS.KeysFile, []byte(`[{"accessKeyId":"app","secretAccessKey":"s","role":"admin"}]`), 0o600))
	require.Eventually(t, func() bool { return rejects("SignatureDoesNotMatch") }, time.Minute, 50*time.Millisecond)
	require.NoError(t, b.stop())
}
