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
	"github.com/queenmq/queen/services/internal/testing/pgtest"
)

func TestSQSPortReloadsItsKeysAndClosesAtTheStop(t *testing.T) {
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
	_, err := b.client.Get("http://" + cfg.SQSAddr())
	require.Error(t, err)
}
