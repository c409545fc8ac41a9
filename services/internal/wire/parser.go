package wire

import (
	"bytes"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/go-json-experiment/json/jsontext"
)

// Parser reads one body. It refers to values by their offsets in the body, so nothing is copied
// until it is needed.
type Parser struct {
	body []byte
	dec  *jsontext.Decoder
	buf  bytes.Buffer // the input of dec
	path []step       // for error texts: "items[3].payload"

	spare    *jsontext.Decoder // for tagged
	spareBuf bytes.Buffer
	warnings Warnings
	warned   []string // the names and words that warnings are about
}

// step is one element of the path to the current value. The path is formatted only for errors and
// warnings.
type step struct {
	name  string
	index int // in an array; noIndex elsewhere
}

const noIndex = -1

func newParser(body []byte) (*Parser, error) {
	switch {
	case !utf8.Valid(body):
		return nil, Invalid("the body is not valid UTF-8")
	case bytes.HasPrefix(body, []byte("\ufeff")):
		return nil, Invalid("the body begins with a byte order mark; a JSON object is allowed")
	case len(bytes.TrimLeft(body, Blanks)) == 0:
		return nil, Invalid("the body is empty; a JSON object is needed")
	}
	p := &Parser{dec: new(jsontext.Decoder)}
	p.read(body)
	return p, nil
}

// Blanks are the characters that JSON allows between tokens.
const Blanks = " \t\r\n"

// read resets the parser to the start of body.
func (p *Parser) read(body []byte) {
	p.body = body
	// The library treats unpaired surrogate escapes as invalid UTF-8, so its check is turned off.
	// The raw bytes are validated separately.
	p.buf = *bytes.NewBuffer(body)
	p.dec.Reset(&p.buf, jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
}

// Next returns the kind of the next value without consuming it.
func (p *Parser) Next() jsontext.Kind { return p.dec.PeekKind() }

// finish rejects any input after the top-level value.
func (p *Parser) finish() error {
	rest := bytes.TrimLeft(p.body[p.dec.InputOffset():], Blanks)
	if len(rest) > 0 {
		return Invalid("%d bytes follow the JSON object", len(rest))
	}
	return nil
}

// Errorf returns an Error that includes the path to the current value.
func (p *Parser) Errorf(format string, args ...any) error {
	if len(p.path) > 0 {
		format = strings.ReplaceAll(p.place(), "%", "%%") + ": " + format
	}
	return Invalid(format, args...)
}

func (p *Parser) push(name string) { p.path = append(p.path, step{name, noIndex}) }
func (p *Parser) pop()             { p.path = p.path[:len(p.path)-1] }

// At records the current index of the array at the end of the path.
func (p *Parser) At(i int) { p.path[len(p.path)-1].index = i }

func (p *Parser) place() string {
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

// within formats the current path for a warning.
func (p *Parser) within() string {
	if len(p.path) == 0 {
		return ""
	}
	return " in " + p.place()
}

// syntax converts an error of the JSON library to an Error.
func (p *Parser) syntax(err error) error { return Invalid("%v", err) }

// object calls member for every member of the object that comes next. member
// must consume the value.
func (p *Parser) object(member func(key []byte) error) error {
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
		end := p.dec.InputOffset() // slice the body, because the decoder's bytes are valid only until the next read
		if err := member(unquoteKey(p.body[end-int64(len(quoted)) : end])); err != nil {
			return err
		}
	}
	if _, err := p.dec.ReadToken(); err != nil {
		return p.syntax(err)
	}
	return nil
}

// Array calls element for every element of the array that comes next.
func (p *Parser) Array(element func(i int) error) error { return p.ArrayUpTo(MaxElements, element) }

// MaxStrings limits an array of strings that is kept. The memory of a request is reserved only for its objects, and a
// short string takes several times its size.
const MaxStrings = 100_000

// ArrayUpTo is Array with another limit.
func (p *Parser) ArrayUpTo(limit int, element func(i int) error) error {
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
		if i == limit {
			return p.Errorf("more than %d elements in one request", limit)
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

// Objects reads an array of objects that have the same names. It parses them into f one at a time
// and calls each.
func (p *Parser) Objects(names *Names, f *Fields, each func() error) error {
	return p.Array(func(i int) error {
		p.At(i)
		if err := f.Read(p, names, nil); err != nil {
			return err
		}
		return each()
	})
}

// unquoteKey returns a key without its quotes. It copies only keys with escapes, which are rare.
func unquoteKey(quoted []byte) []byte {
	inner := quoted[1 : len(quoted)-1]
	if bytes.IndexByte(inner, '\\') < 0 {
		return inner
	}
	// A key with an unpaired surrogate cannot match a known key, so the error can be ignored.
	key, _ := jsontext.AppendUnquote(nil, quoted)
	return key
}

func (p *Parser) wrongKind(want string, kind jsontext.Kind) error {
	if kind == 0 || kind == ']' || kind == '}' {
		// Let the library describe the syntax error.
		if _, err := p.dec.ReadToken(); err != nil {
			return p.syntax(err)
		}
	}
	return p.Errorf("%s is allowed here, got %s", want, KindName(kind))
}

// KindName describes a kind of value for an error message.
func KindName(kind jsontext.Kind) string {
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

// Raw consumes the next value and returns it as a slice of the body.
func (p *Parser) Raw() ([]byte, error) {
	v, err := p.dec.ReadValue()
	if err != nil {
		return nil, p.syntax(err)
	}
	end := p.dec.InputOffset()
	value := p.body[end-int64(len(v)) : end : end]
	if tooDeep(value) {
		return nil, p.Errorf("nested deeper than %d levels", MaxDepth)
	}
	return value, nil
}

// since returns the value that was read since offset, without its leading separator.
func (p *Parser) since(offset int64) []byte {
	end := p.dec.InputOffset()
	return bytes.TrimLeft(p.body[offset:end:end], Blanks+",:")
}

// tagged reads an object in which the member tag determines the meaning of the others. The tag may
// come last, so a first pass finds its value ("" if absent), and read then parses the object from
// the start.
func (p *Parser) tagged(tag string, read func(word string) error) error {
	object, word, err := p.findTag(tag)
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

// findTag consumes an object and returns it together with the string value of the member tag. tag
// must be a single lowercase word.
func (p *Parser) findTag(tag string) (object []byte, word string, err error) {
	before := p.dec.InputOffset()
	err = p.object(func(key []byte) error {
		isTag := word == "" && bytes.EqualFold(bytes.Trim(key, "_-"), []byte(tag))
		value, err := p.dec.ReadValue()
		if err != nil {
			return p.syntax(err)
		}
		if isTag && value[0] == '"' { // only a string can be a known word
			word = string(unquoteKey(value))
		}
		return nil
	})
	return p.since(before), word, err
}

// skip consumes the value of an unknown member.
func (p *Parser) skip() error {
	_, err := p.Raw()
	return err
}

// verbatim returns the contents of a quoted string and whether they are free of escapes. Only then
// can they be compared directly: `a\nb` in a body is not the name `a\nb`.
func verbatim(quoted []byte) (inner []byte, ok bool) {
	inner = quoted[1 : len(quoted)-1]
	return inner, bytes.IndexByte(inner, '\\') < 0
}

// FreeTextOf unquotes free text that is only stored, replacing characters that PostgreSQL cannot
// store. previous is as in nameOf.
func FreeTextOf(quoted []byte, previous string) string {
	if inner, ok := verbatim(quoted); ok {
		return shared(inner, previous)
	}
	s, _ := jsontext.AppendUnquote(nil, quoted) // the error only reports that a character was replaced
	return strings.ReplaceAll(string(s), "\x00", "\uFFFD")
}

// nameOf unquotes and validates a name of the given kind. If it equals previous, an earlier name of
// the same kind, the two share memory, because requests repeat most of their names.
func nameOf(quoted []byte, kind, previous string) (name, problem string) {
	if inner, ok := verbatim(quoted); ok {
		if name = shared(inner, previous); name == previous {
			return name, "" // previous was already validated
		}
	} else {
		unquoted, err := jsontext.AppendUnquote(nil, quoted)
		if err != nil {
			return "", "holds an unpaired surrogate"
		}
		name = string(unquoted)
	}
	return name, nameProblem(kind, name)
}

func shared(text []byte, previous string) string {
	if string(text) == previous {
		return previous
	}
	return string(text)
}

// tooDeep reports whether value is nested deeper than MaxDepth. The length and the number of
// brackets rule out most values without a scan.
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
