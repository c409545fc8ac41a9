package wire

import (
	"bytes"
	"fmt"
	"maps"
	"net/url"
	"slices"

	"github.com/go-json-experiment/json/jsontext"
)

// Fields holds the members of one JSON object, or the parameters of one query, under their
// documented names. Its methods read them as typed values. After an error they return their
// fallbacks and the first error is kept, so a caller reads everything and then checks Err once.
type Fields struct {
	p      *Parser
	names  *Names
	query  bool
	fields []field  // parallel to names.known
	others [][]byte // unknown names, as sent
	err    error
}

type field struct {
	sent  []byte // the name as it was spelt; nil when the field is absent
	value []byte // JSON, or the text of a parameter
}

// ReadObject reads a body that is one JSON object. Raw values alias the body.
func ReadObject(body []byte, names *Names) *Fields { return ReadNested(body, names, nil) }

// ReadOptionalObject is ReadObject for a body that may also be empty or null.
func ReadOptionalObject(body []byte, names *Names) *Fields {
	if text := bytes.Trim(body, Blanks); len(text) == 0 || string(text) == "null" {
		body = []byte("{}")
	}
	return ReadObject(body, names)
}

// Nested reads the value of a member directly from the parser, which avoids a second pass over
// large arrays. It returns false to let Fields read the value.
type Nested func(p *Parser, name string) (done bool, err error)

// ReadNested is ReadObject with a function that may read the values of members itself.
func ReadNested(body []byte, names *Names, read Nested) *Fields {
	f := new(Fields)
	p, err := newParser(body)
	if err != nil {
		f.reset(new(Parser), names)
		f.err = err
		return f
	}
	if f.Read(p, names, read) == nil {
		f.err = p.finish()
	}
	return f
}

// ReadQuery reads the parameters of a query. If a parameter of Lenient names is repeated, its first value is used.
func ReadQuery(values url.Values, names *Names) *Fields {
	f := &Fields{query: true}
	f.reset(new(Parser), names)
	for _, key := range slices.Sorted(maps.Keys(values)) {
		i := f.lookUp([]byte(key))
		if i == noIndex || len(values[key]) == 0 {
			continue
		}
		first := values[key][0]
		f.Fail(f.set(i, []byte(key), []byte(first)))
		switch {
		case !slices.ContainsFunc(values[key], func(v string) bool { return v != first }):
		case names.strict || !names.lenient:
			f.Fail(f.Errorf("parameter %q is given twice with different values", key))
		default:
			f.Warn("parameter " + quote(key) + " is repeated, only its first value counts")
		}
	}
	f.Fail(f.checkNames())
	return f
}

// Err returns the first error, which is an *Error.
func (f *Fields) Err() error { return f.err }

// Known lists the known names for an error message.
func (f *Fields) Known() string { return f.names.list() }

// Unknown returns the first unknown names, as they were sent.
func (f *Fields) Unknown() [][]byte { return f.others }

// Warnings returns the warnings collected so far for the whole request.
func (f *Fields) Warnings() Warnings { return f.p.warnings }

// Warn adds a warning. The text must not come from the client.
func (f *Fields) Warn(text string) { f.p.warnings = f.p.warnings.With(text) }

// Reject records that the value of a name is wrong, unless there is an error already.
func (f *Fields) Reject(name, format string, args ...any) {
	if f.query {
		f.Fail(Invalid("%s %s", name, fmt.Sprintf(format, args...)))
		return
	}
	f.p.push(name)
	defer f.p.pop()
	f.Fail(f.p.Errorf(format, args...))
}

// Fail records an error, unless there is one already. It ignores nil.
func (f *Fields) Fail(err error) {
	if f.err == nil {
		f.err = err
	}
}

// Errorf returns an *Error that says where the object is in its body.
func (f *Fields) Errorf(format string, args ...any) error {
	if f.query {
		return Invalid(format, args...)
	}
	return f.p.Errorf(format, args...)
}

// Noun returns "parameter" for a query and "member" for an object.
func (f *Fields) Noun() string {
	if f.query {
		return "parameter"
	}
	return "member"
}

func (f *Fields) reset(p *Parser, names *Names) {
	f.p, f.names, f.err, f.others = p, names, nil, f.others[:0]
	f.fields = slices.Grow(f.fields[:0], len(names.known))[:len(names.known)]
	clear(f.fields)
}

// Read parses the next object into f, reusing its memory.
func (f *Fields) Read(p *Parser, names *Names, read Nested) error {
	f.reset(p, names)
	f.err = p.object(func(key []byte) error {
		unknown := len(f.others)
		key = key[:min(len(key), MaxTextBytes)] // it is copied several times, and no known name is as long
		i := f.lookUp(key)
		if i == noIndex {
			before := p.dec.InputOffset()
			if err := p.skip(); err != nil {
				return err
			}
			if value := p.since(before); (string(value) == "null" || string(value) == "0") && names.harmlessIfZero(key) {
				f.others = f.others[:unknown]
			}
			return nil
		}
		value, err := f.value(i, read)
		if err != nil {
			return err
		}
		return f.set(i, key, value)
	})
	if f.err == nil {
		f.err = f.checkNames()
	}
	return f.err
}

// value consumes the value of the known member i.
func (f *Fields) value(i int, read Nested) ([]byte, error) {
	p, name := f.p, f.names.known[i]
	p.push(name)
	defer p.pop()
	if read != nil && f.fields[i].sent == nil {
		before := p.dec.InputOffset()
		if done, err := read(p, name); done || err != nil {
			return p.since(before), err
		}
	}
	return p.Raw()
}

// maxUnknownNames limits how many unknown names of one object are kept for checkNames, to bound
// memory and time.
const maxUnknownNames = 256

// lookUp returns the index of a known name in any spelling. It records an unknown name and returns
// noIndex.
func (f *Fields) lookUp(sent []byte) int {
	if i := f.names.exact(sent); i != noIndex {
		return i
	}
	folded := fold(string(sent))
	if i := slices.Index(f.names.folded, folded); i >= 0 {
		return i
	}
	if !slices.Contains(f.names.ignored, folded) && len(f.others) < maxUnknownNames {
		f.others = append(f.others, sent)
	}
	return noIndex
}

func (f *Fields) set(i int, sent, value []byte) error {
	switch first := f.fields[i]; {
	case first.sent == nil:
		f.fields[i] = field{sent, value}
	case bytes.Equal(first.sent, sent):
		return f.Errorf("key %q is given twice", Clip(sent))
	case !f.same(first.value, value):
		return f.Errorf("%s is given twice with different values, as %q and as %q", f.names.known[i], Clip(first.sent), Clip(sent))
	}
	return nil
}

// same compares two values, ignoring whitespace, escapes and the quotes around a scalar.
func (f *Fields) same(a, b []byte) bool {
	if f.query {
		return bytes.Equal(a, b)
	}
	plain := func(value []byte) []byte {
		if value[0] == '"' {
			return unquoteKey(value)
		}
		compact := jsontext.Value(bytes.Clone(value))
		_ = compact.Compact() // the value was validated when it was read
		return compact
	}
	return bytes.Equal(plain(a), plain(b))
}

// checkNames rejects or warns about unknown names. It runs last because the decision depends on
// which known names are present.
func (f *Fields) checkNames() error {
	for _, other := range f.others {
		sent := string(other)
		advice := f.names.likelyMeant(fold(sent), f.given)
		switch {
		case advice != "":
			return f.Errorf("unknown %s %q: did you mean %s? (%s)", f.Noun(), Clip(sent), advice, f.names.list())
		case f.names.strict || !f.names.lenient:
			return f.unknown(other)
		}
		f.p.WarnOnce(sent, func() string { return "unknown " + f.Noun() + " " + quote(sent) + f.p.within() + " is ignored" })
	}
	if f.names.strict {
		for i, field := range f.fields {
			if field.sent != nil && f.blank(field.value) {
				return f.Errorf("%s %q is empty: give it a value or leave it out; %s", f.Noun(), f.names.known[i], f.names.list())
			}
		}
	}
	return nil
}

func (f *Fields) unknown(sent []byte) error {
	return f.Errorf("unknown %s %q; %s", f.Noun(), Clip(sent), f.names.list())
}

func (f *Fields) blank(value []byte) bool {
	if f.query {
		return len(value) == 0
	}
	return string(value) == `""`
}

// given reports whether the known name i has a value other than null or an empty parameter.
func (f *Fields) given(i int) bool {
	value := f.fields[i].value
	return len(value) > 0 && (f.query || value[0] != 'n')
}
