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
	// Merge keeps the stored value of omitted options. Otherwise those that protect nothing are reset to their defaults.
	Merge bool
}

// acceptedOptions adds the names that existing clients and files have, and that are not stored.
var acceptedOptions = append(QueueOptions(),
	QueueOption{Name: "ttl", Type: OptionInteger},
	QueueOption{Name: "retryDelayActive", Type: OptionBoolean},
	QueueOption{Name: "maxSizeActive", Type: OptionBoolean})

// originalTTL is what the original and release 0.4.0 report for a queue without a ttl, so clients send it back unasked.
const originalTTL = 3600

var (
	optionNames    = namesOfOptions()
	configureNames = namesOfOptions(KindQueue, "mode", "options")
)

func namesOfOptions(names ...string) *Names {
	for _, o := range acceptedOptions {
		names = append(names, o.Name)
	}
	return NewNames(names...).Unsupported("encrypt", `"encryptionEnabled"`)
}

// ReadConfigure reads the body of POST /api/v1/configure. Unlike a push, it accepts the empty queue
// name.
func ReadConfigure(body []byte) (ConfigureRequest, Warnings, error) {
	var inner map[string][]byte
	f := ReadNested(body, configureNames, func(p *Parser, name string) (bool, error) {
		if name != "options" || p.dec.PeekKind() == 'n' {
			return false, nil
		}
		var options Fields
		if options.Read(p, optionNames, nil) == nil {
			inner = optionValues(&options)
		}
		return true, options.err
	})
	req := ConfigureRequest{Queue: f.Name(KindQueue, KindQueue), Merge: merges(f)}
	switch {
	case !f.Has(KindQueue):
		f.Fail(Invalid("missing field `queue`: a name is needed"))
	case !f.Given(KindQueue):
		f.WrongKind(KindQueue, "a string")
	}
	req.Options = f.joinOptions(optionValues(f), inner)
	if ttl := unmetTTL(req.Options); ttl != 0 && ttl != originalTTL {
		f.Fail(Invalid(`ttl deletes no message; to delete those older than %d seconds, consumed or not, send "maxWaitTimeSeconds":%[1]d instead`, ttl))
	}
	if f.err != nil {
		return ConfigureRequest{}, nil, f.err
	}
	return req, f.Warnings(), nil
}

// unmetTTL returns the ttl of valid options, or 0 if the others delete messages by that age.
func unmetTTL(options json.RawMessage) int {
	var o struct {
		TTL, MaxWaitTimeSeconds, RetentionSeconds int
		RetentionEnabled                          bool
	}
	_ = json.Unmarshal(options, &o) // joinOptions has encoded them
	meets := func(age int) bool { return age > 0 && age <= o.TTL }
	if meets(o.MaxWaitTimeSeconds) || o.RetentionEnabled && meets(o.RetentionSeconds) {
		return 0
	}
	return o.TTL
}

func merges(f *Fields) bool {
	text, given := f.Scalar("mode")
	word, ok := MatchWord(text, "merge", "replace")
	if given && !ok {
		f.Fail(Invalid(`mode must be "merge" or "replace", got %s`, Clip(f.Raw("mode"))))
	}
	return word == "merge"
}

// optionValues returns the options of an object, each encoded as JSON of its declared type. Null
// selects the default.
func optionValues(f *Fields) map[string][]byte {
	values := map[string][]byte{}
	for _, o := range acceptedOptions {
		switch {
		case !f.Has(o.Name):
		case !f.Given(o.Name):
			values[o.Name] = []byte("null")
		case o.Type == OptionLabel:
			values[o.Name] = AppendString(nil, f.Name(o.Name, o.Name))
		case o.Type == OptionBoolean:
			values[o.Name] = appendBool(nil, f.Bool(o.Name, false))
		case o.Type == OptionFactor:
			values[o.Name] = strconv.AppendFloat(nil, f.factor(o.Name), 'f', -1, 64)
		case o.Type == optionWeights:
			values[o.Name] = f.weights(o.Name)
		case o.Type.Words() != nil:
			values[o.Name] = AppendString(nil, f.requiredWord(o.Name, o.Type.Words()))
		default:
			values[o.Name] = []byte(strconv.Itoa(f.Int(o.Name, 0, o.Min, math.MaxInt32)))
		}
	}
	return values
}

// factor returns a number from 1, which may have a fraction and may be sent as a string.
func (f *Fields) factor(name string) float64 {
	text, _ := f.Scalar(name)
	var n float64
	if json.Unmarshal([]byte(text), &n) != nil || n < 1 || n > math.MaxInt32 {
		f.Invalid(name, "a number from 1 to "+strconv.Itoa(math.MaxInt32))
	}
	return n
}

// requiredWord is like Word but also rejects the empty string.
func (f *Fields) requiredWord(name string, words []string) string {
	text, _ := f.Scalar(name)
	word, ok := MatchWord(text, words...)
	if !ok {
		f.Invalid(name, "one of "+strings.Join(words, ", "))
	}
	return word
}

// joinOptions builds the argument of the procedure from the options object, or from the top-level
// options if there is no such object (inner is nil). A top-level label is added to an options
// object that lacks it, unless the label is null or empty, which is how clients omit it.
func (f *Fields) joinOptions(top, inner map[string][]byte) json.RawMessage {
	options := []byte{'{'}
	for _, o := range acceptedOptions {
		name := o.Name
		value, outer := inner[name], string(top[name])
		given := outer != "" && outer != "null" && outer != `""`
		switch {
		case inner == nil, given && value == nil && o.Type == OptionLabel:
			value = top[name]
		case given && outer != string(value):
			f.Fail(Invalid(`%s is outside "options"; give it only inside`, name))
		}
		if value == nil {
			continue
		}
		if len(options) > 1 {
			options = append(options, ',')
		}
		options = append(append(AppendString(options, name), ':'), value...)
	}
	return append(options, '}')
}
