package kv

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/maphash"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-json-experiment/json/jsontext"
	"github.com/google/uuid"
	"go.opentelemetry.io/otel/attribute"

	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
)

const (
	maxBatchOps   = 32
	maxBatchBytes = 256 << 10
	// batchTimeout is how long an operation waits for a batch before it runs alone.
	batchTimeout = time.Second
	// stuckAfter is how long a batch that waits for a row or a connection counts as running.
	stuckAfter = 100 * time.Millisecond
)

// opsKey is the span attribute for the number of operations in a batch.
const opsKey = attribute.Key("queen.operations")

// fuser lets concurrent operations on single keys share a database call.
//
// Only one batch at a time writes a given key, so increments of a hot counter queue here and not on
// its row lock. If a batch is rejected, its operations are repeated one by one, so that each caller
// sees only its own errors.
type fuser struct {
	store   Store
	batcher *dbcall.Batcher[keyOp, json.RawMessage]
	seed    maphash.Seed

	coalesced atomic.Int64 // operations that shared another operation's call
	written   sync.Map     // hashes of the keys that running batches write
}

// keyOp is a request for one key.
type keyOp struct {
	ctx    context.Context
	tenant uuid.UUID
	ops    json.RawMessage // an array of one element
	writes bool
	key    uint64 // hash of the key, if it writes
}

type waiter = dbcall.Waiter[keyOp, json.RawMessage]

// errAlone tells a caller to run its operation by itself.
var errAlone = errors.New("repeat the operation outside a batch")

func newFuser(st Store, concurrency int) *fuser {
	f := &fuser{store: st, seed: maphash.MakeSeed()}
	f.batcher = dbcall.NewBatcher(dbcall.Policy[keyOp, json.RawMessage]{
		Concurrency: concurrency, StuckAfter: stuckAfter, Accept: f.accept, Flush: f.flush,
	})
	return f
}

// do runs ops, an array of the one operation that s describes. ctx must not be cancellable,
// because the whole batch may run under it.
func (f *fuser) do(ctx context.Context, tenant uuid.UUID, ops json.RawMessage, s single) (json.RawMessage, error) {
	op := keyOp{ctx: ctx, tenant: tenant, ops: ops, writes: s.writes}
	if op.writes {
		op.key = f.hash(tenant, s)
	}
	timeout := make(chan struct{})
	defer time.AfterFunc(batchTimeout, func() { close(timeout) }).Stop()
	result, err := f.batcher.Do(ctx, op, timeout)
	if errors.Is(err, errAlone) || errors.Is(err, limits.ErrOverloaded) {
		return f.store.KVApply(ctx, tenant, ops)
	}
	return result, err
}

// accept admits an operation of the batch's tenant that fits and whose key is not being written.
func (f *fuser) accept(batch []*waiter, w *waiter) bool {
	if len(batch) > 0 {
		if len(batch) == maxBatchOps || w.In.tenant != batch[0].In.tenant {
			return false
		}
		size := len(elements(w.In.ops))
		for _, other := range batch {
			size += len(elements(other.In.ops))
		}
		if size > maxBatchBytes {
			return false
		}
	}
	if !w.In.writes {
		return true
	}
	_, taken := f.written.LoadOrStore(w.In.key, nil)
	return !taken
}

func (f *fuser) flush(batch []*waiter) {
	results, err := f.apply(batch)
	for _, w := range batch {
		if w.In.writes {
			f.written.Delete(w.In.key)
		}
	}
	f.batcher.Recheck()
	if err != nil {
		dbcall.FinishAll(batch, nil, err)
		return
	}
	for i, w := range batch {
		w.Finish(results[i], nil)
	}
}

// apply makes the call and returns one result for each operation.
func (f *fuser) apply(batch []*waiter) (results []json.RawMessage, err error) {
	first := &batch[0].In
	if len(batch) == 1 {
		result, err := f.store.KVApply(first.ctx, first.tenant, first.ops)
		return []json.RawMessage{result}, err
	}
	ops := append(make([]byte, 0, maxBatchBytes/8), '[')
	for _, w := range batch {
		ops = append(append(ops, elements(w.In.ops)...), ',')
	}
	ops[len(ops)-1] = ']'
	ctx, span := dbcall.StartSpan(first.ctx, "keys flight", batch)
	defer span.End()
	if span.IsRecording() {
		span.SetAttributes(opsKey.Int(len(batch)))
	}
	all, err := f.store.KVTogether(ctx, first.tenant, ops)
	dbcall.FailSpan(ctx, err)
	if err == nil {
		results, err = distribute(all, len(batch))
	}
	switch {
	case err == nil:
		f.coalesced.Add(int64(len(batch) - 1))
	case repeatable(err):
		err = errAlone
	}
	return results, err
}

// repeatable reports whether a batch failed without effect, for a reason that may concern only one
// of its operations.
func repeatable(err error) bool {
	var rejected *store.KVRequestError
	return errors.As(err, &rejected) || !sqlcall.Ambiguous(err) && !errors.Is(err, pgdb.ErrPool)
}

func (f *fuser) hash(tenant uuid.UUID, s single) uint64 {
	var h maphash.Hash
	h.SetSeed(f.seed)
	_, _ = h.Write(tenant[:])
	_, _ = h.Write(s.namespace)
	_, _ = h.Write(s.key)
	return h.Sum64()
}

// elements returns the text between the brackets of a JSON array.
func elements(array []byte) []byte {
	trimmed := bytes.TrimSpace(array)
	return bytes.TrimSpace(trimmed[1 : len(trimmed)-1])
}

// distribute splits the results of n operations into what each would have returned alone.
func distribute(results json.RawMessage, n int) ([]json.RawMessage, error) {
	dec := jsontext.NewDecoder(bytes.NewBuffer(results))
	if _, err := dec.ReadToken(); err != nil {
		return nil, fmt.Errorf("read the results: %w", err)
	}
	each := make([]json.RawMessage, n)
	for i := range each {
		element, err := dec.ReadValue()
		if err != nil {
			return nil, fmt.Errorf("read result %d: %w", i, err)
		}
		each[i], err = alone(element, i)
		if err != nil {
			return nil, fmt.Errorf("read result %d: %w", i, err)
		}
	}
	if dec.PeekKind() != ']' {
		return nil, errors.New("more results than operations")
	}
	return each, nil
}

// alone converts one result of a batch to the response that its operation would have got by itself:
// an array of one element whose "index" is 0.
func alone(element []byte, index int) (json.RawMessage, error) {
	at, err := valueOffset(element, "index")
	if err != nil {
		return nil, err
	}
	digits := strconv.Itoa(index)
	if !bytes.HasPrefix(element[at:], []byte(digits)) {
		return nil, fmt.Errorf("result does not belong to operation %d", index)
	}
	out := make([]byte, 0, len(element)+2)
	out = append(append(append(out, '['), element[:at]...), '0')
	return append(append(out, element[at+len(digits):]...), ']'), nil
}

// valueOffset returns the offset in object at which the value of the named member starts.
func valueOffset(object []byte, name string) (int, error) {
	dec := jsontext.NewDecoder(bytes.NewBuffer(object))
	if _, err := dec.ReadToken(); err != nil {
		return 0, fmt.Errorf("read an object: %w", err)
	}
	for dec.PeekKind() == '"' {
		member, err := dec.ReadValue()
		if err != nil {
			return 0, fmt.Errorf("read the name of a member: %w", err)
		}
		found := string(unquoted(member)) == name
		value, err := dec.ReadValue()
		if err != nil {
			return 0, fmt.Errorf("read a member: %w", err)
		}
		if found {
			return int(dec.InputOffset()) - len(value), nil
		}
	}
	return 0, fmt.Errorf("member %q is missing", name)
}
