package wire

import (
	"bytes"
	"encoding/json"
	"slices"

	"github.com/go-json-experiment/json/jsontext"
)

// ReadKVOperations reads the body of POST /api/v1/kv: an array of operations, or an object with
// one under "operations". Missing members and values out of range are left to the database.
// It returns the array with the documented names, words and types, which aliases the body if that is how they were sent.
func ReadKVOperations(body []byte) (json.RawMessage, Warnings, error) {
	return readOperations(body, keyOperations.read)
}

// ReadTimerOperations is ReadKVOperations for POST /api/v1/timers.
func ReadTimerOperations(body []byte) (json.RawMessage, Warnings, error) {
	return readOperations(body, timerOperations.read)
}

var (
	operationsNames = NewNames("operations")
	opNames         = NewNames("op").Lenient()
)

func readOperations(body []byte, read func(p *Parser) (json.RawMessage, error)) (ops json.RawMessage, _ Warnings, err error) {
	if jsontext.Value(body).Kind() == '[' {
		return readBareOperations(body, read)
	}
	f := ReadNested(body, operationsNames, func(p *Parser, _ string) (bool, error) {
		ops, err = read(p)
		return true, err
	})
	if ops == nil {
		f.Fail(Invalid("missing field `operations`: an array of operations is needed"))
	}
	if f.err != nil {
		return nil, nil, f.err
	}
	return ops, f.Warnings(), nil
}

func readBareOperations(body []byte, read func(p *Parser) (json.RawMessage, error)) (json.RawMessage, Warnings, error) {
	p, err := newParser(body)
	if err != nil {
		return nil, nil, err
	}
	ops, err := read(p)
	if err == nil {
		err = p.finish()
	}
	if err != nil {
		return nil, nil, err
	}
	return ops, p.warnings, nil
}

// operationSet describes the operations on keys, or those on timers.
type operationSet []operationKind

// operationKind is one value of the member "op".
type operationKind struct {
	word  string
	names *Names
	// reserved lists unknown names that are passed on, because the broker or the database rejects them with
	// a specific reason. "_" stands for all names that begin with an underscore. With any, names is Lenient.
	reserved []string
	// rejection says why the operation is not allowed here; "" when it is.
	rejection string
}

// find returns the kind with the given name, or nil.
func (s operationSet) find(sent string) *operationKind {
	i := slices.IndexFunc(s, func(k operationKind) bool { return k.word == sent })
	if i < 0 {
		i = slices.IndexFunc(s, func(k operationKind) bool { return fold(k.word) == fold(sent) })
	}
	if i < 0 {
		return nil
	}
	return &s[i]
}

// read parses the next array of operations. It copies the array only if an operation has to be
// rewritten.
func (s operationSet) read(p *Parser) (ops json.RawMessage, _ error) {
	if len(p.path) == 0 {
		p.push("operations")
		defer p.pop()
	}
	var f Fields
	var out []byte
	start := p.dec.InputOffset()
	copied := start // out holds the array up to here
	err := p.Array(func(i int) error {
		p.At(i)
		before := p.dec.InputOffset()
		rewritten, err := s.readOne(p, &f)
		if err != nil {
			return err
		}
		if rewritten != nil {
			end := p.dec.InputOffset()
			out = append(append(out, p.body[copied:end-int64(len(p.since(before)))]...), rewritten...)
			copied = end
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	ops = p.since(start)
	if out != nil {
		ops = append(bytes.TrimLeft(out, Blanks+":"), p.body[copied:p.dec.InputOffset()]...)
	}
	return ops, nil
}

// readOne parses one operation into f and returns its documented form, or nil if it needs no
// rewriting. An operation that is not an object or has an unknown "op" is left unchanged and fails
// the whole call later.
func (s operationSet) readOne(p *Parser, f *Fields) (rewritten []byte, err error) {
	if p.dec.PeekKind() != '{' {
		return nil, p.skip()
	}
	// Clients usually put "op" first, which saves the extra pass that searches for it.
	if rest, ok := bytes.CutPrefix(bytes.TrimLeft(p.body[p.dec.InputOffset():], Blanks+","), []byte(`{"op":"`)); ok {
		word, _, _ := bytes.Cut(rest, []byte(`"`))
		if kind := s.find(string(word)); kind != nil {
			return kind.read(p, f)
		}
	}
	err = p.tagged("op", func(word string) (err error) {
		switch kind := s.find(word); {
		case kind != nil:
			rewritten, err = kind.read(p, f)
			return err
		case tooDeep(p.body):
			return p.Errorf("nested deeper than %d levels", MaxDepth)
		}
		defer func(w Warnings) { p.warnings = w }(p.warnings) // all names of an unknown operation would be reported
		return f.Read(p, opNames, nil)                        // rejects a second "op"
	})
	return rewritten, err
}

func (k *operationKind) read(p *Parser, f *Fields) (rewritten []byte, err error) {
	if k.rejection != "" {
		return nil, p.Errorf("%s", k.rejection)
	}
	earlier := p.warnings
	if err := f.Read(p, k.names, nil); err != nil {
		return nil, err
	}
	reserved := k.reservedAmong(f.others)
	if reserved == "" && len(f.others) > 0 {
		return nil, f.unknown(f.others[0])
	}
	encoded := k.names == scheduleNames && f.encodeTimerPayload()
	if f.err != nil {
		return nil, f.err
	}
	if sent := f.Raw("op"); !encoded && string(unquoteKey(sent)) == k.word && f.documented() {
		return nil, nil
	}
	rewritten = AppendString([]byte(`{"op":`), k.word)
	rewritten = f.AppendMembers(rewritten)
	if reserved != "" {
		p.warnings = earlier // the name will be rejected, not ignored
		rewritten = append(AppendString(append(rewritten, ','), reserved), ":null"...)
	}
	return append(rewritten, '}'), nil
}

// reservedAmong returns the first reserved name among the unknown ones, or "".
func (k *operationKind) reservedAmong(others [][]byte) string {
	for _, other := range others {
		if bytes.HasPrefix(other, []byte("_")) && slices.Contains(k.reserved, "_") {
			return "_"
		}
		if name, ok := MatchWord(string(other), k.reserved...); ok && name != "_" {
			return name
		}
	}
	return ""
}

// AppendResults renders the response to a batch of operations on keys or timers. results is a JSON array.
func AppendResults(dst, results []byte) []byte {
	return append(append(append(dst, `{"results":`...), results...), '}')
}
