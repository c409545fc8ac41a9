package wire

import (
	"encoding/json"
	"errors"
	"strings"

	"github.com/go-json-experiment/json/jsontext"
	"github.com/google/uuid"
)

// Limits of stream state. The database enforces the first two as well.
const (
	// MaxStateBytes limits the keys and values of one state read or one cycle.
	MaxStateBytes = 16 << 20
	// MinStateRowBytes is the least that a row counts against MaxStateBytes.
	MinStateRowBytes = 64
	// MaxStateKeyBytes keeps a key within the size of an index entry.
	MaxStateKeyBytes = 2048
)

// KindStreamQuery is the kind of a stream query's name.
const KindStreamQuery = "name"

// CodeStateTooLarge is the code of ErrStateTooLarge in a response.
const CodeStateTooLarge = "state_too_large"

// ErrStateTooLarge rejects a state read or a cycle that exceeds MaxStateBytes.
var ErrStateTooLarge = errors.New("one read or cycle may hold 16 MiB of state, and a row counts as at least 64 bytes; " +
	"narrow the read with keys or key_prefix, or write less in one cycle")

// StreamQuery is the body of POST /streams/v1/queries.
type StreamQuery struct {
	Name, SourceQueue, SinkQueue, ConfigHash string
	Reset                                    bool
}

// StateRead is the body of POST /streams/v1/state/get. An empty filter passes every row.
type StateRead struct {
	QueryID, PartitionID uuid.UUID
	Keys                 []string
	KeyPrefix            string
	RipeAt               json.Number
}

var (
	streamQueryNames = NewNames("name", "source_queue", "sink_queue", "config_hash", "reset")
	stateReadNames   = NewNames("query_id", "partition_id", "keys", "key_prefix", "ripe_at_or_before").
				Mistake("key", "keys").Mistake("prefix", "key_prefix")
)

// ReadStreamQuery reads the body of POST /streams/v1/queries.
func ReadStreamQuery(body []byte) (StreamQuery, Warnings, error) {
	f := ReadObject(body, streamQueryNames)
	required := func(name, kind string) string {
		value := f.Name(name, kind)
		if value == "" {
			f.Fail(f.Errorf("%s is required: a string that is not empty", name))
		}
		return value
	}
	q := StreamQuery{
		Name: required("name", KindStreamQuery), SourceQueue: required("source_queue", KindQueue), SinkQueue: f.Name("sink_queue", KindQueue),
		ConfigHash: required("config_hash", "config_hash"), Reset: f.Bool("reset", false),
	}
	return q, f.Warnings(), f.err
}

// ReadStateRead reads the body of POST /streams/v1/state/get.
func ReadStateRead(body []byte) (StateRead, Warnings, error) {
	var r StateRead
	f := ReadNested(body, stateReadNames, func(p *Parser, name string) (bool, error) {
		if name != "keys" || p.dec.PeekKind() != '[' {
			return false, nil
		}
		return true, p.Array(func(i int) error {
			p.at(i)
			value, err := p.Raw()
			if err != nil {
				return err
			}
			key, problem := stateKey(value)
			if problem != "" {
				return p.fail("%s", problem)
			}
			r.Keys = append(r.Keys, key)
			return nil
		})
	})
	r.QueryID, r.PartitionID = f.requiredUUID("query_id"), f.requiredUUID("partition_id")
	r.KeyPrefix = f.stateKey("key_prefix")
	if keys := f.Value("keys"); keys != nil && keys[0] != '[' {
		f.Invalid("keys", "an array of strings")
	}
	switch text, given := f.Scalar("ripe_at_or_before"); {
	case jsontext.Value(text).Kind() == '0' && json.Valid([]byte(text)):
		r.RipeAt = json.Number(text)
	case given:
		f.Invalid("ripe_at_or_before", "a number")
	}
	return r, f.Warnings(), f.err
}

func (f *Fields) requiredUUID(name string) uuid.UUID {
	id, given := f.optionalUUID(name)
	if !given {
		f.Fail(f.Errorf("%s is required: a UUID", name))
	}
	return id
}

// stateKey returns a state key, or "" if it is not given.
func (f *Fields) stateKey(name string) string {
	value := f.Value(name)
	if value == nil {
		return ""
	}
	key, problem := stateKey(value)
	if problem != "" {
		f.Reject(name, "%s", problem)
	}
	return key
}

// stateKey unquotes a state key. Unlike a name, it may hold control characters. Characters that
// PostgreSQL cannot store are rejected, because replacing them could merge two keys.
func stateKey(value []byte) (key, problem string) {
	if kind := jsontext.Value(value).Kind(); kind != '"' {
		return "", "a string is allowed here, got " + kindName(kind)
	}
	unquoted, err := jsontext.AppendUnquote(nil, value)
	switch key = string(unquoted); {
	case err != nil:
		return "", "holds an unpaired surrogate"
	case len(key) > MaxStateKeyBytes:
		return "", "longer than 2048 bytes"
	case strings.ContainsRune(key, 0):
		return "", `holds \u0000; every other character is allowed`
	}
	return key, ""
}

// StreamRegistered is the response to a registration. A rejected one has Error, and no ConfigHash,
// Fresh or Reset.
type StreamRegistered struct {
	Success    bool      `json:"success"`
	QueryID    uuid.UUID `json:"query_id,omitzero"`
	Name       string    `json:"name,omitempty"`
	ConfigHash string    `json:"config_hash,omitempty"`
	Fresh      *bool     `json:"fresh,omitempty"`
	Reset      *bool     `json:"reset,omitempty"`
	Denied     bool      `json:"denied,omitempty"`
	Error      string    `json:"error,omitempty"`
}
