package manual

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/freeport"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

const webhooksPage = "docs/webhooks.md"

// The page runs like the tutorial, but on free ports and with the pinned version of the library.
func TestWebhookExamplePrintsTheOutputShown(t *testing.T) {
	t.Parallel()
	needPrograms(t, "bash", "curl", "jq", "psql")
	w := newWorkspace(t)
	installWebhookLibrary(t, w.dir)
	blocks := readBlocks(t, webhooksPage)
	first := slices.IndexFunc(blocks, func(b block) bool { return b.language == "sh" })
	receiverPort := strconv.Itoa(freeport.For(t))
	databaseURL := w.startQueen(t, blocks[first].text)
	local := strings.NewReplacer("DATABASE_URL", databaseURL, address, w.url, "8080", receiverPort,
		"npm install --silent ", "test -d node_modules/")
	shell := w.startShell(t)
	for i, b := range blocks {
		switch {
		case b.language == "js":
			require.NoError(t, os.WriteFile(filepath.Join(w.dir, "receiver.mjs"), []byte(local.Replace(b.text)), 0o600))
		case b.language == "sh" && i > first:
			shell.run(t, fmt.Sprintf("%s:%d", webhooksPage, b.line), local.Replace(b.text), blocks[i+1].text)
		}
	}
	require.NotEmpty(t, shell.want)
}

func TestWebhookRequestsVerifyInJavaScriptWhileTheSecretChanges(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	installWebhookLibrary(t, dir)
	receiver := harness.StartReceiver(t, nil)
	inst := harness.StartSetup(t, harness.Setup{Brokers: 1, Env: []string{harness.AllowReceivers}})
	post := func(path, body string) harness.Delivery {
		before := len(receiver.Deliveries())
		response := inst.Post(t, path, body)
		require.Less(t, response.Status, http.StatusMultipleChoices, response)
		return receiver.Await(t, before+1)[before]
	}
	push := func(payload string) harness.Delivery {
		return post("/api/v1/push", `{"items":[{"queue":"signed","payload":`+payload+`}]}`)
	}
	secrets := []string{inst.PutWebhook(t, "signed", "hook", receiver.URL, "")["secret"].(string)}
	for _, size := range []int{24, 64} {
		secrets = append(secrets, "whsec_"+base64.StdEncoding.EncodeToString(bytes.Repeat([]byte{0xfb}, size)))
	}

	for i, want := range [][]bool{{true, false, false}, {true, true, false}, {false, true, true}} {
		inst.PutWebhook(t, "signed", "hook", receiver.URL, `"secret":"`+secrets[i]+`"`)
		for name, d := range map[string]harness.Delivery{
			"text":  push(`{ "name": "Zoë 😀 <\u00e9>", "total": 1.50 }`),
			"large": push(`"` + strings.Repeat("é", 200_000) + `"`),
			"test":  post(harness.WebhookPath("signed", "hook")+"/test", ""),
		} {
			require.Equal(t, want, verifyInJavaScript(t, dir, d, secrets), "%s after %d changes", name, i)
		}
	}
}

// installWebhookLibrary puts the official JavaScript library and verify.mjs into dir.
func installWebhookLibrary(t *testing.T, dir string) {
	t.Helper()
	needPrograms(t, "node", "npm")
	require.NoError(t, os.CopyFS(dir, os.DirFS("testdata/webhooks")))
	npm := exec.CommandContext(t.Context(), "npm", "ci", "--prefer-offline")
	npm.Dir = dir
	output, err := npm.CombinedOutput()
	require.NoError(t, err, "%s", output)
}

// verifyInJavaScript reports for each secret whether the library accepts the request with it.
func verifyInJavaScript(t *testing.T, dir string, d harness.Delivery, secrets []string) (verified []bool) {
	t.Helper()
	headers := map[string]string{}
	for name, values := range d.Header {
		headers[name] = strings.Join(values, ", ")
	}
	request, err := json.Marshal(map[string]any{"body": d.Body, "headers": headers})
	require.NoError(t, err)
	node := exec.CommandContext(t.Context(), "node", append([]string{"verify.mjs"}, secrets...)...)
	node.Dir, node.Stdin, node.Stderr = dir, bytes.NewReader(request), t.Output()
	output, err := node.Output()
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(output, &verified))
	return verified
}
