package streams

import (
	"encoding/json"
	"strings"

	"github.com/go-json-experiment/json/jsontext"
	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/wire"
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

var (
	streamQueryNames = wire.NewNames("name", "source_queue", "sink_queue", "config_hash", "reset")
	stateReadNames   = wire.NewNames("query_id", "partition_id", "keys", "key_prefix", "ripe_at_or_before").
				Mistake("key", "keys").Mistake("prefix", "key_prefix")
)

// ReadQuery reads the body of POST /streams/v1/queries.
func ReadQuery(body []byte) (Query, wire.Warnings, error) {
	f := wire.ReadObject(body, streamQueryNames)
	required := func(name, kind string) string {
		value := f.Name(name, kind)
		if value == "" {
			f.Fail(f.Errorf("%s is required: a string that is not empty", name))
		}
		return value
	}
	q := Query{
		Name: required("name", KindStreamQuery), SourceQueue: required("source_queue", wire.KindQueue), SinkQueue: f.Name("sink_queue", wire.KindQueue),
		ConfigHash: required("config_hash", "config_hash"), Reset: f.Bool("reset", false),
	}
	return q, f.Warnings(), f.Err()
}

// ReadStateRead reads the body of POST /streams/v1/state/get.
func ReadStateRead(body []byte) (StateRead, wire.Warnings, error) {
	var r StateRead
	f := wire.ReadNested(body, stateReadNames, func(p *wire.Parser, name string) (bool, error) {
		if name != "keys" || p.Next() != '[' {
			return false, nil
		}
		return true, p.ArrayUpTo(wire.MaxStrings, func(i int) error {
			p.At(i)
			value, err := p.Raw()
			if err != nil {
				return err
			}
			key, problem := stateKey(value)
			if problem != "" {
				return p.Errorf("%s", problem)
			}
			r.Keys = append(r.Keys, key)
			return nil
		})
	})
	r.QueryID, r.PartitionID = requiredUUID(f, "query_id"), requiredUUID(f, "partition_id")
	r.KeyPrefix = readStateKey(f, "key_prefix")
	if keys := f.Value("keys"); keys != nil && keys[0] != '[' {
		f.Invalid("keys", "an array of strings")
	}
	switch text, given := f.Scalar("ripe_at_or_before"); {
	case jsontext.Value(text).Kind() == '0' && json.Valid([]byte(text)):
		r.RipeAt = json.Number(text)
	case given:
		f.Invalid("ripe_at_or_before", "a number")
	}
	return r, f.Warnings(), f.Err()
}

func requiredUUID(f *wire.Fields, name string) uuid.UUID {
	id, given := f.OptionalUUID(name)
	if !given {
		f.Fail(f.Errorf("%s is required: a UUID", name))
	}
	return id
}

// readStateKey returns a state key, or "" if it is not given.
func readStateKey(f *wire.Fields, name string) string {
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
		return "", "a string is allowed here, got " + wire.KindName(kind)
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

// RegisterResponse is the response to a registration. A rejected one has Error, and no ConfigHash,
// Fresh or Reset.
type RegisterResponse struct {
	Success    bool      `json:"success"`
	QueryID    uuid.UUID `json:"query_id,omitzero"`
	Name       string    `json:"name,omitempty"`
	ConfigHash string    `json:"config_hash,omitempty"`
	Fresh      *bool     `json:"fresh,omitempty"`
	Reset      *bool     `json:"reset,omitempty"`
	Denied     bool      `json:"denied,omitempty"`
	Error      string    `json:"error,omitempty"`
}
