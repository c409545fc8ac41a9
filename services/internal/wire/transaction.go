package wire

import (
	"encoding/json"
	"slices"

	"github.com/go-json-experiment/json/jsontext"
	"github.com/google/uuid"
)

// TxKind is the type of an operation in a transaction.
type TxKind int

// The operations a transaction may hold.
const (
	TxPush TxKind = iota
	TxAck
)

// TxOp is one flattened operation. Each item of a push operation becomes its own TxOp.
type TxOp struct {
	Kind TxKind
	Push PushItem // with TxPush
	Ack  AckItem  // with TxAck
}

// TxRequest is the body of POST /api/v1/transaction.
type TxRequest struct {
	Ops            []TxOp // request order
	RequiredLeases []string
	// KV and Timers are the arrays of operations on keys and timers, in the form that
	// ReadKVOperations returns. An absent or empty array is nil.
	KV, Timers json.RawMessage
	// Digests identify the request, if the database needs them to recognise a repeat. The front end sets them.
	Digests []byte
}

// HasRiders reports whether the transaction has an operation on a key or a timer.
func (r *TxRequest) HasRiders() bool { return r.KV != nil || r.Timers != nil }

// Check rejects the transaction if one of its acks does not identify a message.
func (r *TxRequest) Check() error {
	for i := range r.Ops {
		if problem := r.Ops[i].Ack.missing(); r.Ops[i].Kind == TxAck && problem != "" {
			return Invalid("operations, at index %d of the results: %s", i, problem)
		}
	}
	return nil
}

const unknownOperation = "segments transaction supports only push and ack operations"

// Types of operations. The last three are rejected with advice.
var operationTypes = []string{"push", "ack", "kv", "timer", "timers"}

var (
	txNames     = NewNames("operations", "requiredLeases", "kv", "timers")
	txItemNames = ItemNames("data")
	txPushNames = ItemNames("data", "type", "items")
	txAckNames  = AckItemNames("type")
	txTypeNames = NewNames("type").Lenient()
)

// txReader reads a transaction.
type txReader struct {
	req             TxRequest
	operations      int // includes pushes without items
	operation, item Fields
	lastPush        PushItem
	lastAck         AckItem
}

// ReadTransaction reads the body of POST /api/v1/transaction.
func ReadTransaction(body []byte) (TxRequest, Warnings, error) {
	var t txReader
	f := ReadNested(body, txNames, t.member)
	switch {
	case f.err != nil:
		return TxRequest{}, nil, f.err
	case len(t.req.RequiredLeases) > 0 && !slices.ContainsFunc(t.req.Ops, func(op TxOp) bool { return op.Kind == TxAck }):
		return TxRequest{}, nil, Invalid("requiredLeases: only an ack checks a lease, so add one for a leased message, or leave the list out")
	case t.operations > 0 || t.req.HasRiders():
		return t.req, f.Warnings(), nil
	case !f.Has("operations"):
		return TxRequest{}, nil, Invalid("missing field `operations`: an array of push and ack operations is needed, or one of kv or timers operations beside it")
	}
	return TxRequest{}, nil, Invalid("operations: empty; at least one push or ack operation is needed, or one of kv or timers beside them")
}

func (t *txReader) member(p *Parser, name string) (bool, error) {
	switch {
	case name == "operations":
		return true, p.Array(func(i int) error {
			p.At(i)
			t.operations++
			return p.tagged("type", func(word string) error { return t.readOperation(p, word) })
		})
	case p.dec.PeekKind() == 'n':
		return false, nil
	case name == "kv":
		return true, p.operations(&t.req.KV, txKeyOperations)
	case name == "timers":
		return true, p.operations(&t.req.Timers, timerOperations)
	}
	return true, p.leases(&t.req)
}

func (t *txReader) readOperation(p *Parser, sent string) error {
	f := &t.operation
	switch word, _ := MatchWord(sent, operationTypes...); word {
	case "push":
		return t.push(p)
	case "ack":
		if err := f.Read(p, txAckNames, nil); err != nil {
			return err
		}
		t.lastAck = ReadAckItem(f, &t.lastAck)
		t.lastAck.Group = GroupOrDefault(t.lastAck.Group)
		t.req.Ops = append(t.req.Ops, TxOp{Kind: TxAck, Ack: t.lastAck})
		return f.err
	case "kv":
		return p.misplaced(word, "kv")
	case "timer", "timers":
		return p.misplaced(word, "timers")
	}
	if err := f.Read(p, txTypeNames, nil); err != nil { // such as a misspelt "type"
		return err
	}
	return &Error{unknownOperation}
}

// misplaced rejects a key or timer operation that was put among the pushes and acks.
func (p *Parser) misplaced(kind, array string) error {
	return p.Errorf("a %q operation is not allowed here; it belongs into the array %q at the TOP LEVEL of the request, beside %q",
		kind, array, "operations")
}

// push reads a push operation, which either has a list of items or is itself a single item.
func (t *txReader) push(p *Parser) error {
	f := &t.operation
	err := f.Read(p, txPushNames, func(p *Parser, name string) (bool, error) {
		if name != "items" || p.dec.PeekKind() == 'n' {
			return false, nil
		}
		return true, p.Objects(txItemNames, &t.item, func() error { return t.add(&t.item) })
	})
	switch {
	case err != nil:
		return err
	case !f.Given("items"):
		return t.add(f)
	}
	for _, name := range txItemNames.known {
		if f.Given(name) {
			return f.Errorf(`member %q is not allowed beside "items"; put it into each item`, name)
		}
	}
	return nil
}

// add appends one push item.
func (t *txReader) add(f *Fields) error {
	t.req.Ops = append(t.req.Ops, ReadTxPush(f, &t.lastPush))
	return f.err
}

// ReadTxPush reads a push item of a transaction or a stream cycle, and stores it in last. These also
// accept "data", as an alias of "payload".
func ReadTxPush(f *Fields, last *PushItem) TxOp {
	payload, data := f.Raw("payload"), f.Raw("data")
	switch {
	case payload == nil:
		payload = data
	case data != nil && !f.same(payload, data):
		f.Fail(f.Errorf(`"data" and "payload" differ; they are two names of one member, so send one`))
	}
	*last = pushItem(f, last, payload)
	return TxOp{Kind: TxPush, Push: *last}
}

// OptionalUUID reads an id that may be absent or empty.
func (f *Fields) OptionalUUID(name string) (id uuid.UUID, given bool) {
	text := f.Text(name)
	if text == "" {
		return uuid.Nil, false
	}
	id, err := uuid.Parse(text)
	if err != nil {
		f.Reject(name, "%q is not a UUID", Clip(text))
	}
	return id, true
}

func (p *Parser) leases(req *TxRequest) error {
	return p.ArrayUpTo(MaxStrings, func(i int) error {
		p.At(i)
		if kind := p.Next(); kind == 'n' {
			return p.skip()
		} else if kind != '"' {
			return p.wrongKind("a string", kind)
		}
		quoted, err := p.Raw()
		if err != nil {
			return err
		}
		id, problem := nameOf(quoted, KindLease, "")
		if problem != "" {
			return p.Errorf("%s", problem)
		}
		if id != "" {
			req.RequiredLeases = append(req.RequiredLeases, id)
		}
		return nil
	})
}

// operations reads an array of operations on keys or timers and stores it unless it is empty.
func (p *Parser) operations(into *json.RawMessage, set operationSet) error {
	if kind := p.dec.PeekKind(); kind != '[' {
		return p.wrongKind("an array of operations at the TOP LEVEL of the request", kind)
	}
	ops, err := set.read(p)
	if err == nil && jsontext.Value(ops[1:]).Kind() != ']' {
		*into = ops
	}
	return err
}
