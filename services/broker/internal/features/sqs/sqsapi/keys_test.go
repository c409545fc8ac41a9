package sqsapi

import (
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/logtest"
)

const oneKey = `[{"accessKeyId":"app","secretAccessKey":"hidden","role":"admin"}]`

func keyWith(from, to string) string { return strings.Replace(oneKey, from, to, 1) }

func TestValidKeysFiles(t *testing.T) {
	t.Parallel()
	id := strings.Repeat("a", 128)
	for name, role := range map[string]entry.Roles{"admin": entry.Admin, "read-write": entry.ReadWrite, "read-only": entry.ReadOnly, "write-only": entry.WriteOnly} {
		text := "\ufeff" + strings.NewReplacer("app", id, "admin", name, ",", ",\r\n").Replace(oneKey)
		keys, err := LoadKeys(keysFile(t, text), false, logtest.New(t))
		require.NoError(t, err)
		require.Equal(t, entry.Caller{Subject: id, Roles: role, Tenant: store.DefaultTenant()}, keys.find(id).caller)
	}
}

func TestInvalidKeysFilesShowTheFormAndNoSecret(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"":                                         "line 1 is not valid JSON",
		"null":                                     "no JSON array",
		`{"app":"hidden"}`:                         "wrong type",
		`[{"hidden":"admin"}]`:                     "key 1: it has an unknown member",
		keyWith(`"hidden"`, "\nhidden"):            "line 2",
		keyWith("}", `,"role":"admin"}`):           "repeats a member",
		keyWith("app", ""):                         "accessKeyId must",
		keyWith("app", "hidden/"):                  "accessKeyId must",
		keyWith("app", strings.Repeat("a", 129)):   "1 to 128",
		keyWith("hidden", ""):                      "secretAccessKey must",
		keyWith("hidden", `hidden\n`):              "white space",
		keyWith("admin", "hidden"):                 "role is missing or unknown",
		keyWith("}", `,"tenant":""}`):              "tenant must",
		keyWith("}", `,"tenant":null}`):            "tenant must",
		keyWith("}", `,"tenant":"`+tenant+`"}`):    "needs QUEEN_TENANCY_HEADER",
		keyWith("}", `,"queues":null}`):            "queues: it must be an array",
		keyWith("}", `,"queues":"hidden"}`):        "queues: it must be an array",
		keyWith("}", `,"queues":["a","*hidden"]}`): "queues: entry 2",
		keyWith("}", `,"Queues":["hidden"]}`):      "wrong type",
		keyWith("]", ","+oneKey[1:]):               "key 2: an earlier key",
	} {
		_, err := LoadKeys(keysFile(t, text), false, logtest.New(t))
		require.ErrorContains(t, err, want, text)
		require.Regexp(t, `^QUEEN_SQS_KEYS_FILE=.*\[\{"accessKeyId":`, err.Error())
		require.NotContains(t, err.Error(), "hidden")
	}
}

func TestKeysFollowTheirFileWhileItIsValid(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		log, logged := logtest.NewRecorder()
		path := keysFile(t, oneKey)
		keys, err := LoadKeys(path, false, log)
		require.NoError(t, err)
		go func() { _ = keys.Run(t.Context()) }()
		after := func(err error) {
			require.NoError(t, err)
			time.Sleep(3 * keysPollInterval)
			synctest.Wait()
		}

		after(os.WriteFile(path, []byte(oneKey[:20]), 0o600))
		after(os.Remove(path))
		require.NotNil(t, keys.find("app"))
		require.Equal(t, 2, strings.Count(logged.String(), "previous keys stay in use"))

		after(os.WriteFile(path, []byte(keyWith("hidden", "rotated")), 0o600))
		require.Equal(t, "rotated", keys.find("app").secret)
		after(os.WriteFile(path, []byte("[]"), 0o600))
		require.Nil(t, keys.find("app"))
		require.Equal(t, 2, strings.Count(logged.String(), "reloaded SQS keys"))
	})
}
