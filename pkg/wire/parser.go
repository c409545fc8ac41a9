package wire

import (
	"bytes"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/go-json-experiment/json/jsontext"
)

// parser walks one body. Values are found by their offsets in the body, so that
// nothing is copied before it is known to be wanted.
type parser struct {
	body []byte
	dec  *jsontext.Decoder
	buf  bytes.Buffer // what dec reads
	path []step       // for error texts: "items[3].payload"

	spare    *jsontext.Decoder // for tagged
	spareBuf bytes.Buffer
	warnings Warnings
	warned   []string // the names and words that warnings are about
}

// step is one part of the way to the current value; the text is made only when
// something is wrong there.
type step struct {
	name  string
	index int // in an array; noIndex elsewhere
}

const noIndex = -1

func newParser(body []byte) (*parser, error) {
	switch {
	case !utf8.Valid(body):
		return nil, badBody("not valid UTF-8")
	case bytes.HasPrefix(body, []byte("\ufeff")):
		return nil, badBody("begins with a byte order mark; a JSON object is allowed")
	case len(bytes.TrimLeft(body, blanks)) == 0:
		return nil, badBody("empty; a JSON object is needed")
	}
	p := &parser{dec: new(jsontext.Decoder)}
	p.read(body)
	return p, nil
}

const blanks = " \t\r\n"

// read makes the parser begin with a body.
func (p *parser) read(body []byte) {
	p.body = body
	// Unpaired surrogate escapes count as invalid UTF-8 for the library; raw
	// bytes have been checked before.
	p.buf = *bytes.NewBuffer(body)
	p.dec.Reset(&p.buf, jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
}

// finish refuses anything after the top-level value.
func (p *parser) finish() error {
	rest := bytes.TrimLeft(p.body[p.dec.InputOffset():], blanks)
	if len(rest) > 0 {
		return badBody("%d bytes follow the JSON object", len(rest))
	}
	return nil
}

// fail is a 400 that names the place.
func (p *parser) fail(format string, args ...any) error {
	if len(p.path) > 0 {
		format = strings.ReplaceAll(p.place(), "%", "%%") + ": " + format
	}
	return badBody(format, args...)
}

func (p *parser) push(name string) { p.path = append(p.path, step{name, noIndex}) }
func (p *parser) pop()             { p.path = p.path[:len(p.path)-1] }

// at notes the element of the array that the path ends in.
func (p *parser) at(i int) { p.path[len(p.path)-1].index = i }

func (p *parser) place() string {
	var b strings.Builder
	for i, s := range p.path {
		if i > 0 {
			b.WriteByte('.')
		}
		b.WriteString(s.name)
		if s.index != noIndex {
			b.WriteString("[" + strconv.Itoa(s.index) + "]")
		}
	}
	return b.String()
}

// within names the current place in a warning.
func (p *parser) within() string {
	if len(p.path) == 0 {
		return ""
	}
	return " in " + p.place()
}

// syntax turns the library's error into ours.
func (p *parser) syntax(err error) error { return badBody("%v", err) }

// object calls member for every member of the object that comes next. member
// must consume the value.
func (p *parser) object(member func(key []byte) error) error {
	if kind := p.dec.PeekKind(); kind != '{' {
		return p.wrongKind("an object", kind)
	}
	if _, err := p.dec.ReadToken(); err != nil {
		return p.syntax(err)
	}
	for p.dec.PeekKind() == '"' {
		quoted, err := p.dec.ReadValue()
		if err != nil {
			return p.syntax(err)
		}
		end := p.dec.InputOffset() // the body's bytes stay valid, the decoder's only until the next read
		if err := member(unquoteKey(p.body[end-int64(len(quoted)) : end])); err != nil {
			return err
		}
	}
	if _, err := p.dec.ReadToken(); err != nil {
		return p.syntax(err)
	}
	return nil
}

// array calls element for every element of the array that comes next.
func (p *parser) array(element func(i int) error) error {
	if kind := p.dec.PeekKind(); kind != '[' {
		return p.wrongKind("an array", kind)
	}
	if _, err := p.dec.ReadToken(); err != nil {
		return p.syntax(err)
	}
	for i := 0; ; i++ {
		if kind := p.dec.PeekKind(); kind == ']' || kind == 0 {
			break
		}
		if i == MaxElements {
			return p.fail("more than %d elements in one request", MaxElements)
		}
		if err := element(i); err != nil {
			return err
		}
	}
	if _, err := p.dec.ReadToken(); err != nil {
		return p.syntax(err)
	}
	return nil
}

// objects reads an array of objects that have the same names. each gets them one by one.
func (p *parser) objects(names *Names, f *Fields, each func() error) error {
	return p.array(func(i int) error {
		p.at(i)
		if err := f.read(p, names, nil); err != nil {
			return err
		}
		return each()
	})
}

// unquoteKey views a key without its quotes; escaped keys are rare and copied.
func unquoteKey(quoted []byte) []byte {
	inner := quoted[1 : len(quoted)-1]
	if bytes.IndexByte(inner, '\\') < 0 {
		return inner
	}
	// A mangled surrogate cannot equal a known key, so its error does not matter.
	key, _ := jsontext.AppendUnquote(nil, quoted)
	return key
}

func (p *parser) wrongKind(want string, kind jsontext.Kind) error {
	if kind == 0 || kind == ']' || kind == '}' {
		// Let the library say what is wrong with the bytes.
		if _, err := p.dec.ReadToken(); err != nil {
			return p.syntax(err)
		}
	}
	return p.fail("%s is allowed here, got %s", want, kindName(kind))
}

func kindName(kind jsontext.Kind) string {
	switch kind {
	case 'n':
		return "null"
	case 't', 'f':
		return "a boolean"
	case '"':
		return "a string"
	case '0':
		return "a number"
	case '{':
		return "an object"
	case '[':
		return "an array"
	}
	return "something unreadable"
}

// raw takes the next value as the bytes of the body.
func (p *parser) raw() ([]byte, error) {
	v, err := p.dec.ReadValue()
	if err != nil {
		return nil, p.syntax(err)
	}
	end := p.dec.InputOffset()
	value := p.body[end-int64(len(v)) : end : end]
	if tooDeep(value) {
		return nil, p.fail("nested deeper than %d levels", MaxDepth)
	}
	return value, nil
}

// since is the value that was read from an offset on, without the separator before it.
func (p *parser) since(offset int64) []byte {
	end := p.dec.InputOffset()
	return bytes.TrimLeft(p.body[offset:end:end], blanks+",:")
}

// tagged reads an object whose member tag, which may come last, decides what the others mean.
// It passes over the object to find that word ("" for none), and then lets read take the object
// from its beginning.
func (p *parser) tagged(tag string, read func(word string) error) error {
	object, word, err := p.survey(tag)
	if err != nil {
		return err
	}
	if p.spare == nil {
		p.spare = new(jsontext.Decoder)
	}
	p.spareBuf = *bytes.NewBuffer(object)
	p.spare.Reset(&p.spareBuf, jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	body, dec := p.body, p.dec
	p.body, p.dec = object, p.spare
	defer func() { p.body, p.dec = body, dec }()
	return read(word)
}

// survey passes over an object and returns it, with the string under the member tag, which is
// a single word in lower case.
func (p *parser) survey(tag string) (object []byte, word string, err error) {
	before := p.dec.InputOffset()
	err = p.object(func(key []byte) error {
		isTag := word == "" && bytes.EqualFold(bytes.Trim(key, "_-"), []byte(tag))
		value, err := p.dec.ReadValue()
		if err != nil {
			return p.syntax(err)
		}
		if isTag && value[0] == '"' { // no other value is a known word
			word = string(unquoteKey(value))
		}
		return nil
	})
	return p.since(before), word, err
}

// skip passes over an unknown member.
func (p *parser) skip() error {
	_, err := p.raw()
	return err
}

// quoted takes the next value as a string still in quotes; null gives nil.
func (p *parser) quoted() ([]byte, error) {
	switch kind := p.dec.PeekKind(); kind {
	case 'n':
		return nil, p.skip()
	case '"':
		return p.raw()
	default:
		return nil, p.wrongKind("a string", kind)
	}
}

// verbatim is the text of a quoted string without escapes. Only such a string may
// be compared as it stands: `a\nb` in the body is not the name `a\nb`.
func verbatim(quoted []byte) (inner []byte, ok bool) {
	inner = quoted[1 : len(quoted)-1]
	return inner, bytes.IndexByte(inner, '\\') < 0
}

// proseOf is a quoted string that is only stored: what PostgreSQL cannot hold is replaced.
// previous is as in nameOf.
func proseOf(quoted []byte, previous string) string {
	if inner, ok := verbatim(quoted); ok {
		return shared(inner, previous)
	}
	s, _ := jsontext.AppendUnquote(nil, quoted) // its error says that a replacement was made
	return strings.ReplaceAll(string(s), "\x00", "\uFFFD")
}

// nameOf is a quoted string as a name of that kind, or what is wrong with it. It shares the
// memory of previous, a name of the same kind, when they are equal: requests repeat most of
// their names.
func nameOf(quoted []byte, kind, previous string) (name, problem string) {
	if inner, ok := verbatim(quoted); ok {
		if name = shared(inner, previous); name == previous {
			return name, "" // checked when it came first
		}
	} else {
		unquoted, err := jsontext.AppendUnquote(nil, quoted)
		if err != nil {
			return "", "holds an unpaired surrogate"
		}
		name = string(unquoted)
	}
	return name, nameFault(kind, name)
}

func shared(text []byte, previous string) string {
	if string(text) == previous {
		return previous
	}
	return string(text)
}

// tooDeep looks at length and number of brackets first: few cannot nest deeply.
func tooDeep(value []byte) bool {
	if len(value) <= MaxDepth {
		return false
	}
	if bytes.Count(value, []byte{'['})+bytes.Count(value, []byte{'{'}) <= MaxDepth {
		return false
	}
	depth, inString := 0, false
	for i := 0; i < len(value); i++ {
		switch c := value[i]; {
		case inString && c == '\\':
			i++
		case c == '"':
			inString = !inString
		case inString:
		case c == '[' || c == '{':
			if depth++; depth > MaxDepth {
				return true
			}
		case c == ']' || c == '}':
			depth--
		}
	}
	return false
}
