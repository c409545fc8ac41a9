package wire

import (
	"encoding/json"
	"math"
	"strconv"
	"strings"
)

// ConfigureRequest is the body of POST /api/v1/configure.
type ConfigureRequest struct {
	Queue string
	// Options is a JSON object of known options with values of the right type.
	Options json.RawMessage
	// Merge keeps the stored value of omitted options. Otherwise they are reset to their defaults.
	Merge bool
	// Shadowed lists top-level options that are ignored because the request has an options object.
	Shadowed []string
}

var (
	optionNames    = namesOfOptions()
	configureNames = NewNames(append([]string{KindQueue, "mode", "options"}, optionNames.known...)...)
)

func namesOfOptions() *Names {
	var names []string
	for _, o := range queueOptions {
		names = append(names, o.Name)
	}
	return NewNames(names...)
}

// ReadConfigure reads the body of POST /api/v1/configure. Unlike a push, it accepts the empty queue
// name.
func ReadConfigure(body []byte) (ConfigureRequest, Warnings, error) {
	var inner map[string][]byte
	f := readObject(body, configureNames, func(p *parser, name string) (bool, error) {
		if name != "options" || p.dec.PeekKind() == 'n' {
			return false, nil
		}
		var options Fields
		if options.read(p, optionNames, nil) == nil {
			inner = optionValues(&options)
		}
		return true, options.err
	})
	req := ConfigureRequest{Queue: f.Name(KindQueue, KindQueue), Merge: merges(f)}
	switch {
	case !f.Has(KindQueue):
		f.Fail(badBody("missing field `queue`: a name is needed"))
	case !f.Given(KindQueue):
		f.wrongKind(KindQueue, "a string")
	}
	req.Options, req.Shadowed = joinOptions(optionValues(f), inner)
	if f.err != nil {
		return ConfigureRequest{}, nil, f.err
	}
	return req, f.Warnings(), nil
}

func merges(f *Fields) bool {
	text, given := f.scalar("mode")
	word, ok := MatchWord(text, "merge", "replace")
	if given && !ok {
		f.Fail(badRequest(`mode must be "merge" or "replace", got %s`, clip(f.Raw("mode"))))
	}
	return word == "merge"
}

// optionValues returns the options of an object, each encoded as JSON of its declared type. Null
// selects the default.
func optionValues(f *Fields) map[string][]byte {
	values := map[string][]byte{}
	for _, o := range queueOptions {
		switch {
		case !f.Has(o.Name):
		case !f.Given(o.Name):
			values[o.Name] = []byte("null")
		case o.Type == OptionLabel:
			values[o.Name] = appendString(nil, f.Name(o.Name, o.Name))
		case o.Type == OptionBoolean:
			values[o.Name] = appendBool(nil, f.Bool(o.Name, false))
		case o.Type == OptionFactor:
			values[o.Name] = strconv.AppendFloat(nil, f.factor(o.Name), 'f', -1, 64)
		case o.Type == optionWeights:
			values[o.Name] = f.weights(o.Name)
		case o.Type.Words() != nil:
			values[o.Name] = appendString(nil, f.requiredWord(o.Name, o.Type.Words()))
		default:
			values[o.Name] = []byte(strconv.Itoa(f.Int(o.Name, 0, o.Min, math.MaxInt32)))
		}
	}
	return values
}

// factor returns a number from 1, which may have a fraction and may be sent as a string.
func (f *Fields) factor(name string) float64 {
	text, _ := f.scalar(name)
	var n float64
	if json.Unmarshal([]byte(text), &n) != nil || n < 1 || n > math.MaxInt32 {
		f.Invalid(name, "a number from 1 to "+strconv.Itoa(math.MaxInt32))
	}
	return n
}

// requiredWord is like Word but also rejects the empty string.
func (f *Fields) requiredWord(name string, words []string) string {
	text, _ := f.scalar(name)
	word, ok := MatchWord(text, words...)
	if !ok {
		f.Invalid(name, "one of "+strings.Join(words, ", "))
	}
	return word
}

// joinOptions builds the argument of the procedure from the options object, or from the top-level
// options if there is no such object (inner is nil). A top-level label is added to an options
// object that lacks it, unless the label is null or empty, which is how clients omit it.
func joinOptions(top, inner map[string][]byte) (options json.RawMessage, shadowed []string) {
	options = []byte{'{'}
	for _, o := range queueOptions {
		name := o.Name
		value, outer := inner[name], string(top[name])
		given := outer != "" && outer != "null" && outer != `""`
		switch {
		case inner == nil, given && value == nil && o.Type == OptionLabel:
			value = top[name]
		case given && outer != string(value):
			shadowed = append(shadowed, name)
		}
		if value == nil {
			continue
		}
		if len(options) > 1 {
			options = append(options, ',')
		}
		options = append(append(appendString(options, name), ':'), value...)
	}
	return append(options, '}'), shadowed
}
