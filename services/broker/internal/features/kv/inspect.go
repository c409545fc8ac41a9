package kv

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strconv"
	"sync"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/wire"
)

// Page sizes of getPrefix.
const (
	pageDefault = 100
	pageMax     = 1000
)

// Limits inside a transaction. They are lower, because it keeps its locks until it commits.
const (
	maxOpsInTransaction  = 64
	maxKeysInTransaction = 256
)

// maxValueBytes is the database's limit on one value.
const maxValueBytes = 65536

// Demand summarizes the resources that the operations of a call need.
type Demand struct {
	Ops, Keys     int
	Reads, Writes int   // numbers of operations; an unknown one counts as a read
	Rows, Bytes   int64 // upper bounds on the data that may be created
}

// Quota converts d to the form that the quota check takes.
func (d Demand) Quota(inTransaction bool) limits.KVDemand {
	return limits.KVDemand{Reads: d.Reads, Writes: d.Writes, Rows: d.Rows, Bytes: d.Bytes, InTransaction: inTransaction}
}

// Error codes and reasons. Most other reasons come from the database.
const (
	ReasonBadBody  = "kv_bad_body"
	reasonOps      = "kv_too_many_ops"
	reasonKeys     = "kv_too_many_keys"
	reasonValue    = "kv_value_too_large"
	reasonKey      = "kv_key_too_large"
	reasonRepeated = entry.CodeKVBadRequest
)

// Inspect checks an array of operations against the limits and returns their demand. All other
// validation is left to the database, so that its rules exist only once. The error is a
// *wire.RejectionError.
func Inspect(ops json.RawMessage, l config.KVLimits, inTransaction bool) (Demand, error) {
	if inTransaction {
		l.MaxOps, l.MaxKeys = min(l.MaxOps, maxOpsInTransaction), min(l.MaxKeys, maxKeysInTransaction)
	}
	in, err := inspect(ops, l)
	return in.Demand, err
}

// single describes an operation on one key.
type single struct {
	namespace, key []byte // raw JSON, as sent
	writes         bool
	required       bool // the member "required" is present, with any value
}

// inspection is the result of inspecting a call.
type inspection struct {
	Demand
	kinds kinds
	last  single
}

// single returns the call's only operation, if that may join a batch.
func (i *inspection) single() (single, bool) {
	n := i.kinds[get] + i.kinds[put] + i.kinds[putIfAbsent] + i.kinds[remove] + i.kinds[incr]
	return i.last, i.Ops == 1 && n == 1 && !i.last.required && i.last.key != nil
}

// inspect is Inspect with the details that batching and metrics need.
func inspect(ops json.RawMessage, l config.KVLimits) (inspection, error) {
	in, _ := inspectors.Get().(*inspector)
	if in == nil {
		in = new(inspector)
	}
	defer inspectors.Put(in)
	d, err := in.inspect(ops, l)
	return inspection{Demand: d, kinds: in.kinds, last: in.last}, err
}

var inspectors sync.Pool // of *inspector

// inspector reads the operations in one pass without copying them.
type inspector struct {
	entry.OpReader
	limits config.KVLimits
	demand Demand
	kinds  kinds
	last   single
}

func (in *inspector) inspect(ops []byte, l config.KVLimits) (Demand, error) {
	in.Reset(ops, func(err error) error { return badBody(err.Error()) })
	defer in.Reset(nil, nil) // the pool must not retain the caller's bytes
	in.limits, in.demand, in.kinds, in.last = l, Demand{}, kinds{}, single{}
	if in.Next() != '[' {
		return Demand{}, badBody("operations must be an array")
	}
	if err := in.Elements(in.operation); err != nil {
		return Demand{}, err
	}
	return in.demand, nil
}

// operation holds the parts of one operation that count towards the demand.
type operation struct {
	what  int
	seen  uint
	keys  int // number of keys of a getMany
	limit int // page size of a getPrefix
	value int // size of the value in bytes
	delta int // size of the delta in bytes
}

func (in *inspector) operation() (err error) {
	if in.demand.Ops++; in.demand.Ops > in.limits.MaxOps {
		return badRequest(reasonOps, "more than %d operations in one call", in.limits.MaxOps)
	}
	op := operation{what: unknown, limit: pageDefault}
	if in.last = (single{}); in.Next() == '{' {
		err = in.Members(func(name []byte) error { return in.member(&op, unquoted(name)) })
	} else {
		_, err = in.Value()
	}
	if err != nil {
		return err
	}
	if in.count(&op); in.demand.Keys > in.limits.MaxKeys {
		return badRequest(reasonKeys, "operation %d: more than %d keys in one call", in.demand.Ops-1, in.limits.MaxKeys)
	}
	return nil
}

// The members that the inspector reads. A duplicate is rejected, because the inspector could check
// one occurrence while the database uses the other.
const (
	memberOp uint = 1 << iota
	memberKey
	memberKeys
	memberPrefix
	memberLimit
	memberValue
	memberDelta
	memberNamespace
	memberRequired
)

func memberOf(name []byte) uint {
	switch string(name) {
	case "op":
		return memberOp
	case "key":
		return memberKey
	case "keys":
		return memberKeys
	case "prefix":
		return memberPrefix
	case "limit":
		return memberLimit
	case "value":
		return memberValue
	case "delta":
		return memberDelta
	case "ns":
		return memberNamespace
	case "required":
		return memberRequired
	}
	return 0
}

func (in *inspector) member(op *operation, name []byte) error {
	m := memberOf(name)
	if op.seen&m != 0 {
		return in.reject(entry.CodeKVBadRequest, reasonRepeated, "%q is given twice", name)
	}
	op.seen |= m
	if m == memberKeys && in.Next() == '[' {
		return in.keys(op)
	}
	value, err := in.Value()
	if err != nil {
		return err
	}
	if err := in.checkSize(m, name, value); err != nil {
		return err
	}
	switch m {
	case memberOp:
		op.what = kindOf(unquoted(value))
	case memberKey:
		in.last.key = value
		return in.key(value)
	case memberPrefix:
		return in.key(value)
	case memberNamespace:
		in.last.namespace = value
	case memberRequired:
		in.last.required = true
	case memberLimit:
		if n, err := strconv.ParseFloat(string(value), 64); err == nil {
			op.limit = int(max(1, min(n, pageMax)))
		}
	case memberValue:
		op.value = valueSize(value)
	case memberDelta:
		op.delta = len(value)
	}
	if op.value > in.limits.MaxValueBytes {
		return in.reject(wire.CodePayloadTooLarge, reasonValue,
			"the value has %d bytes as compact JSON with numbers written out in full, %d are allowed", op.value, in.limits.MaxValueBytes)
	}
	return nil
}

// checkSize limits the members that have no limit of their own, before the database reads them as text.
func (in *inspector) checkSize(m uint, name, value []byte) error {
	switch kind := jsontext.Value(value).Kind(); {
	case m == memberValue, kind == '"' && (m == memberKey || m == memberPrefix):
	case kind == '0':
		if len(value) > maxValueBytes {
			return in.reject(wire.CodePayloadTooLarge, reasonValue, "a number has at most %d digits", maxValueBytes)
		}
	case wire.ExpandedLength(value) > wire.MaxTextBytes+len(`""`):
		return in.reject(entry.CodeKVBadRequest, entry.CodeKVBadRequest, "%.40q must have at most %d bytes, with numbers written out in full", name, wire.MaxTextBytes)
	}
	return nil
}

// kindOf returns the kind of the operation with the given name.
func kindOf(name []byte) int {
	for kind := range unknown {
		if string(name) == operationNames[kind] {
			return kind
		}
	}
	return unknown
}

// keys reads the keys of a getMany.
func (in *inspector) keys(op *operation) error {
	return in.Elements(func() error {
		value, err := in.Value()
		if err != nil {
			return err
		}
		if op.keys++; op.keys > in.limits.MaxKeys {
			return in.reject(entry.CodeKVBadRequest, reasonKeys, "more than %d keys in one call", in.limits.MaxKeys)
		}
		return in.key(value)
	})
}

// key checks the size of a key or a prefix.
func (in *inspector) key(value []byte) error {
	if value[0] != '"' {
		return nil // the database reports a wrong type
	}
	if n := len(value) - len(`""`); n <= in.limits.MaxKeyBytes {
		return nil // unescaping can only shorten it
	}
	if n := len(unquoted(value)); n > in.limits.MaxKeyBytes {
		return in.reject(wire.CodePayloadTooLarge, reasonKey, "a key of %d bytes, %d are allowed", n, in.limits.MaxKeyBytes)
	}
	return nil
}

// count adds an operation to the demand.
func (in *inspector) count(op *operation) {
	in.kinds[op.what]++
	d := &in.demand
	switch op.what {
	case put, putIfAbsent, remove, incr:
		d.Writes++
		in.last.writes = true
	default:
		d.Reads++
	}
	switch op.what {
	case getMany:
		d.Keys += op.keys
	case getPrefix:
		d.Keys += op.limit
	default:
		d.Keys++
	}
	switch op.what {
	case put, putIfAbsent:
		d.Rows++
		d.Bytes += int64(op.value)
	case incr:
		d.Rows++
		d.Bytes += int64(op.delta)
	}
}

// reject returns an error that names the current operation.
func (in *inspector) reject(code, reason, format string, args ...any) error {
	return &wire.RejectionError{
		Code: code, Reason: reason,
		Detail: fmt.Sprintf("operation %d: ", in.demand.Ops-1) + fmt.Sprintf(format, args...),
	}
}

// unquoted returns the content of a JSON string. Any other value is returned unchanged.
func unquoted(value []byte) []byte {
	if value[0] != '"' {
		return value
	}
	inner := value[1 : len(value)-1]
	if bytes.IndexByte(inner, '\\') < 0 {
		return inner
	}
	text, _ := jsontext.AppendUnquote(nil, value) // the database rejects invalid escapes
	return text
}

// badBody rejects a body that is not JSON or has the wrong structure.
func badBody(detail string) error { return badRequest(ReasonBadBody, "%s", detail) }

func badRequest(reason, format string, args ...any) error {
	return &wire.RejectionError{Code: entry.CodeKVBadRequest, Reason: reason, Detail: fmt.Sprintf(format, args...)}
}
