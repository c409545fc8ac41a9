package sqsapi

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/httpapi/auth"
	"github.com/queenmq/queen/services/internal/lifecycle"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/store"
)

const (
	keysVariable = "QUEEN_SQS_KEYS_FILE"
	keysForm     = `[{"accessKeyId":"...","secretAccessKey":"...","role":"admin|read-write|read-only|write-only","tenant":"<uuid, optional>","queues":["<name or prefix*, optional>"]}]`
	// keysPollInterval is how often the file is read. Reading it by path also notices a swapped symbolic
	// link, which is how Kubernetes updates a mounted Secret.
	keysPollInterval = time.Second
	maxKeyIDLength   = 128
	byteOrderMark    = "\ufeff"
)

var keyID = regexp.MustCompile(`^[A-Za-z0-9_.@+-]+$`)

// Keys holds the latest valid contents of the file of access keys. It is safe for concurrent use.
type Keys struct {
	path    string
	tenancy bool
	log     *slog.Logger
	byID    atomic.Pointer[map[string]*accessKey]

	// Only Run uses these, to log each state of the file once.
	text    []byte
	problem string
}

type accessKey struct {
	caller  entry.Caller
	secret  string
	derived atomic.Pointer[signingKey]
}

// LoadKeys reads the file. Unless tenancy is on, all keys must belong to the default tenant.
func LoadKeys(path string, tenancy bool, log *slog.Logger) (*Keys, error) {
	k := &Keys{path: path, tenancy: tenancy, log: log}
	if _, err := k.load(); err != nil {
		return nil, err
	}
	return k, nil
}

// Run reloads the file when it changes, until ctx ends.
func (k *Keys) Run(ctx context.Context) error {
	for lifecycle.Sleep(ctx, keysPollInterval) {
		switch changed, err := k.load(); {
		case changed:
			k.problem = ""
			k.log.InfoContext(ctx, "reloaded SQS keys", slog.String(logging.KeyFile, k.path), slog.Int(logging.KeyCount, len(*k.byID.Load())))
		case err != nil && err.Error() != k.problem:
			k.text, k.problem = nil, err.Error()
			k.log.WarnContext(ctx, "changed SQS keys file is invalid, so the previous keys stay in use", logging.Err(err))
		}
	}
	return nil
}

func (k *Keys) find(id string) *accessKey { return (*k.byID.Load())[id] }

func (k *Keys) load() (changed bool, err error) {
	text, err := os.ReadFile(k.path)
	if err != nil {
		return false, fmt.Errorf("%s: %w", keysVariable, err)
	}
	if k.text != nil && bytes.Equal(text, k.text) {
		return false, nil
	}
	byID, err := parseKeys(bytes.TrimPrefix(text, []byte(byteOrderMark)), k.tenancy)
	if err != nil {
		return false, fmt.Errorf("%s=%q: %w; the file has the form %s", keysVariable, k.path, err, keysForm)
	}
	k.text = text
	k.byID.Store(&byID)
	return true, nil
}

// parseKeys quotes nothing of the file in its errors, because a secret may stand in the wrong place.
func parseKeys(text []byte, tenancy bool) (map[string]*accessKey, error) {
	var listed []listedKey
	err := json.Unmarshal(text, &listed)
	line := func(offset int64) int { return bytes.Count(text[:min(int(offset), len(text))], []byte("\n")) + 1 }
	if syntax, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		return nil, fmt.Errorf("line %d is not valid JSON in UTF-8, or repeats a member", line(syntax.ByteOffset))
	}
	if wrong, ok := errors.AsType[*json.SemanticError](err); ok {
		return nil, fmt.Errorf("line %d has a value of the wrong type", line(wrong.ByteOffset))
	}
	if err != nil || listed == nil {
		return nil, errors.New("it has no JSON array")
	}
	byID := make(map[string]*accessKey, len(listed))
	for i := range listed {
		key, err := parseKey(&listed[i])
		switch {
		case err != nil:
			return nil, fmt.Errorf("key %d: %w", i+1, err)
		case byID[key.caller.Subject] != nil:
			return nil, fmt.Errorf("key %d: an earlier key has the same accessKeyId", i+1)
		case !tenancy && key.caller.Tenant != store.DefaultTenant():
			return nil, fmt.Errorf("key %d: a tenant other than the default one needs QUEEN_TENANCY_HEADER or JWT_TENANT_CLAIM", i+1)
		}
		byID[key.caller.Subject] = key
	}
	return byID, nil
}

// listedKey is a key as the file has it.
type listedKey struct {
	Queues  jsontext.Value    `json:"queues"`
	Members map[string]string `json:",embed"`
}

// queues returns the queues to which the key is limited. Null, from a template, must not open all of them.
func (k *listedKey) queues() (*entry.QueueList, error) {
	entries := []string{"*"}
	if k.Queues != nil && (k.Queues.Kind() != '[' || json.Unmarshal(k.Queues, &entries) != nil) {
		return nil, errors.New("it must be an array of strings, or be left out")
	}
	return entry.ParseQueueList(entries)
}

func parseKey(k *listedKey) (*accessKey, error) {
	members := k.Members
	for name := range members {
		if !slices.Contains([]string{"accessKeyId", "secretAccessKey", "role", "tenant"}, name) {
			return nil, errors.New("it has an unknown member (names are case-sensitive)")
		}
	}
	id, secret, role := members["accessKeyId"], members["secretAccessKey"], roleNamed(members["role"])
	tenant, isTenant := store.DefaultTenant(), true
	if text, ok := members["tenant"]; ok { // an empty one, from a template, must not open the default tenant
		tenant, isTenant = auth.ParseTenant(text)
	}
	queues, err := k.queues()
	switch {
	case len(id) > maxKeyIDLength || !keyID.MatchString(id):
		return nil, fmt.Errorf("accessKeyId must have 1 to %d letters, digits and _.@+-", maxKeyIDLength)
	case secret == "" || secret != strings.TrimSpace(secret):
		return nil, errors.New("secretAccessKey must not be empty, or begin or end with white space")
	case role == 0:
		return nil, errors.New("role is missing or unknown")
	case !isTenant:
		return nil, errors.New("tenant must be the UUID of a tenant, or be left out")
	case err != nil:
		return nil, fmt.Errorf("queues: %w", err)
	}
	return &accessKey{caller: entry.Caller{Subject: id, Roles: role, Tenant: tenant, Queues: queues}, secret: secret}, nil
}

func roleNamed(name string) entry.Roles {
	for _, role := range []entry.Roles{entry.Admin, entry.ReadWrite, entry.ReadOnly, entry.WriteOnly} {
		if role.Names()[0] == name {
			return role
		}
	}
	return 0
}
