package queues

import (
	"encoding/json"
	"math"
	"strconv"

	"github.com/queenmq/queen/services/internal/wire"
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
var acceptedOptions = append(wire.QueueOptions(),
	wire.QueueOption{Name: "ttl", Type: wire.OptionInteger},
	wire.QueueOption{Name: "retryDelayActive", Type: wire.OptionBoolean},
	wire.QueueOption{Name: "maxSizeActive", Type: wire.OptionBoolean})

// originalTTL is what the original and release 0.4.0 report for a queue without a ttl, so clients send it back unasked.
const originalTTL = 3600

var (
	optionNames    = namesOfOptions()
	configureNames = namesOfOptions(wire.KindQueue, "mode", "options")
)

func namesOfOptions(names ...string) *wire.Names {
	for _, o := range acceptedOptions {
		names = append(names, o.Name)
	}
	return wire.NewNames(names...).Unsupported("encrypt", `"encryptionEnabled"`)
}

// ReadConfigure reads the body of POST /api/v1/configure. Unlike a push, it accepts the empty queue
// name.
func ReadConfigure(body []byte) (ConfigureRequest, wire.Warnings, error) {
	var inner map[string]json.RawMessage
	f := wire.ReadNested(body, configureNames, func(p *wire.Parser, name string) (bool, error) {
		if name != "options" || p.Next() == 'n' {
			return false, nil
		}
		var options wire.Fields
		if options.Read(p, optionNames, nil) == nil {
			inner = optionValues(&options)
		}
		return true, options.Err()
	})
	req := ConfigureRequest{Queue: f.Name(wire.KindQueue, wire.KindQueue), Merge: merges(f)}
	switch {
	case !f.Has(wire.KindQueue):
		f.Fail(wire.Invalid("missing field `queue`: a name is needed"))
	case !f.Given(wire.KindQueue):
		f.WrongKind(wire.KindQueue, "a string")
	}
	req.Options = joinOptions(f, optionValues(f), inner)
	if ttl := unmetTTL(req.Options); ttl != 0 && ttl != originalTTL {
		f.Fail(wire.Invalid(`ttl deletes no message; to delete those older than %d seconds, consumed or not, send "maxWaitTimeSeconds":%[1]d instead`, ttl))
	}
	if f.Err() != nil {
		return ConfigureRequest{}, nil, f.Err()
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

func merges(f *wire.Fields) bool {
	text, given := f.Scalar("mode")
	word, ok := wire.MatchWord(text, "merge", "replace")
	if given && !ok {
		f.Fail(wire.Invalid(`mode must be "merge" or "replace", got %s`, wire.Clip(f.Raw("mode"))))
	}
	return word == "merge"
}

// optionValues returns the options of an object, each encoded as JSON of its declared type. Null
// selects the default.
func optionValues(f *wire.Fields) map[string]json.RawMessage {
	values := map[string]json.RawMessage{}
	for _, o := range acceptedOptions {
		switch {
		case !f.Has(o.Name):
		case !f.Given(o.Name):
			values[o.Name] = []byte("null")
		case o.Type == wire.OptionLabel:
			values[o.Name] = wire.AppendString(nil, f.Name(o.Name, o.Name))
		case o.Type == wire.OptionBoolean:
			values[o.Name] = strconv.AppendBool(nil, f.Bool(o.Name, false))
		case o.Type == wire.OptionFactor:
			values[o.Name] = strconv.AppendFloat(nil, factor(f, o.Name), 'f', -1, 64)
		case o.Type == wire.OptionWeights:
			values[o.Name] = readWeights(f, o.Name)
		case o.Type.Words() != nil:
			values[o.Name] = wire.AppendString(nil, f.Word(o.Name, o.Type.Words()...))
		default:
			values[o.Name] = []byte(strconv.Itoa(f.Int(o.Name, 0, o.Min, math.MaxInt32)))
		}
	}
	return values
}

// factor returns a number from 1, which may have a fraction and may be sent as a string.
func factor(f *wire.Fields, name string) float64 {
	text, _ := f.Scalar(name)
	var n float64
	if json.Unmarshal([]byte(text), &n) != nil || n < 1 || n > math.MaxInt32 {
		f.Invalid(name, "a number from 1 to "+strconv.Itoa(math.MaxInt32))
	}
	return n
}

// joinOptions builds the argument of the procedure from the options object, or from the top-level
// options if there is no such object (inner is nil). A top-level label is added to an options
// object that lacks it, unless the label is null or empty, which is how clients omit it.
func joinOptions(f *wire.Fields, top, inner map[string]json.RawMessage) json.RawMessage {
	if inner == nil {
		return wire.AppendObject(nil, top)
	}
	for _, o := range acceptedOptions {
		switch outer := string(top[o.Name]); {
		case outer == "" || outer == "null" || outer == `""`:
		case inner[o.Name] == nil && o.Type == wire.OptionLabel:
			inner[o.Name] = top[o.Name]
		case outer != string(inner[o.Name]):
			f.Fail(wire.Invalid(`%s is outside "options"; give it only inside`, o.Name))
		}
	}
	return wire.AppendObject(nil, inner)
}
