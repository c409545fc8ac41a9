package manifest

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/similar"
	"github.com/queenmq/queen/services/queenctl/internal/timeflag"
)

// The kinds of documents.
const (
	KindQueue    = "Queue"
	KindGroup    = "ConsumerGroup"
	KindWebhook  = "Webhook"
	KindDefaults = "QueueDefaults"
)

// The broker's limits for names.
const (
	maxNameChars  = 255
	maxGroupBytes = 1024
)

// maxMistakes limits how many mistakes one error lists.
const maxMistakes = 20

// Document is one valid document of a manifest.
type Document struct {
	// Number counts the documents of the file from 1, and Line is where this one starts.
	Number, Line int
	Kind, Name   string

	// Options are the options and labels that a Queue, Webhook or QueueDefaults sets, as bool, float64, string or weights.
	// nil resets an option of a queue.
	Options map[string]any

	// Queue is the queue of a ConsumerGroup or Webhook.
	Queue string
	// Position is the start-at or seek-to of a ConsumerGroup.
	Position Position
	// Limits are the limits of a ConsumerGroup, as float64. If they are nil, they stay as they are.
	Limits map[string]any

	// SQS has the attributes and tags of a Queue. If it is nil, they stay as they are.
	SQS *client.SQSDefinition

	// Webhook has the settings of a Webhook, apart from those in Options.
	Webhook client.WebhookSet
}

// Position is a place in a queue: its end, or a time.
type Position struct {
	// Text is the value as it was written. It is empty if the document has none.
	Text string
	End  bool
	Time time.Time
	// OnlyNew leaves an existing group where it is.
	OnlyNew bool
}

func (p Position) target() client.SeekTarget {
	if p.End {
		return client.ToEnd()
	}
	return client.ToTime(p.Time)
}

// String names the document in an error.
func (d Document) String() string {
	if d.Number == 0 { // it comes from no file
		return Title(d.Kind, d.Name)
	}
	return fmt.Sprintf("document %d, line %d: %s", d.Number, d.Line, Title(d.Kind, d.Name))
}

// Title returns the kind of a document and its name, if it has one.
func Title(kind, name string) string {
	if kind == KindDefaults {
		return kind
	}
	return fmt.Sprintf("%s %q", kind, name)
}

// Parse validates all documents of a manifest in YAML or JSON, and returns either the documents or
// an error that lists the mistakes. Relative paths start in the folder, and relative times count from now.
func Parse(text []byte, folder string, now time.Time) ([]Document, error) {
	roots, syntaxErr := split(text)
	p := parser{folder: folder, now: now, declared: map[[3]string]int{}}
	var documents []Document
	for _, root := range roots {
		p.number++
		if !isNull(root) {
			documents = append(documents, p.document(root))
		}
	}
	if syntaxErr != nil {
		p.mistakes = append(p.mistakes, fmt.Errorf("document %d, %w", p.number+1, syntaxErr))
	}
	if more := len(p.mistakes) - maxMistakes; more > 0 {
		p.mistakes = append(p.mistakes[:maxMistakes], fmt.Errorf("and %d more", more))
	}
	if len(p.mistakes) > 0 {
		return nil, errors.Join(p.mistakes...)
	}
	return documents, nil
}

type parser struct {
	folder   string
	now      time.Time
	number   int               // of the current document
	declared map[[3]string]int // document numbers by kind, name and queue
	mistakes []error
}

// field is a key of a mapping, as it was written, and its value.
type field struct {
	key   string
	line  int
	value *yaml.Node
}

func (p *parser) reject(line int, format string, args ...any) {
	p.mistakes = append(p.mistakes, fmt.Errorf("document %d, line %d: %s", p.number, line, fmt.Sprintf(format, args...)))
}

func (p *parser) document(root *yaml.Node) Document {
	d := Document{Number: p.number, Line: root.Line, Kind: KindQueue}
	before := len(p.mistakes)
	fields := p.fields(root, "a document", "name: orders")
	if isStoredWebhook(fields) {
		d.Kind, fields = KindWebhook, withoutWebhookState(fields)
	}
	for _, f := range fields {
		if similar.Fold(f.key) == "kind" && !isNull(f.value) {
			d.Kind = p.kind(f)
		}
	}
	if len(p.mistakes) > before {
		return d
	}
	switch d.Kind {
	case KindQueue:
		p.queue(&d, withoutState(fields))
	case KindWebhook:
		p.webhook(&d, fields)
	case KindDefaults:
		p.queueOptions(&d, p.known(fields, "key", []string{"kind", "config"}, hintAtConfig))
	default:
		p.group(&d, fields)
	}
	id := [3]string{d.Kind, d.Name, d.Queue}
	if first, ok := p.declared[id]; ok && (d.Name != "" || d.Kind == KindDefaults) {
		p.reject(d.Line, "%s is already in document %d; keep one of the two", Title(d.Kind, d.Name), first)
	} else {
		p.declared[id] = d.Number
	}
	return d
}

func (p *parser) kind(f field) string {
	kinds := []string{KindQueue, KindGroup, KindWebhook, KindDefaults}
	kind, ok := find(f.value.Value, kinds)
	if !ok {
		p.reject(f.line, "unknown kind %s; %s", describe(f.value), suggest(f.value.Value, kinds))
	}
	return kind
}

func (p *parser) queue(d *Document, fields []field) {
	known := p.known(fields, "key", []string{"kind", "name", "namespace", "task", "config", "sqs"}, func(key string) string {
		if similar.Fold(key) == "url" {
			return `it needs "kind: Webhook"`
		}
		if _, ok := find(key, []string{"queue", "start-at", "seek-to", "limits"}); ok {
			return `it needs "kind: ConsumerGroup", and a queue's name is in "name"`
		}
		return hintAtConfig(key)
	})
	d.Name = p.name(d, known, "name")
	p.queueOptions(d, known)
	if f, ok := known["sqs"]; ok {
		d.SQS = p.sqs(f)
	}
}

// hintAtConfig returns advice for a key that belongs to "config", and otherwise "".
func hintAtConfig(key string) string {
	if similar.Fold(key) == "options" {
		return `did you mean "config"?`
	}
	if _, ok := find(key, optionNames(options)); ok {
		return `it is an option, so put it below "config"`
	}
	return ""
}

// formerOptions are in the files that release 0.4.0 has exported. They mean what they do in a request.
var formerOptions = []option{{"retryDelayActive", nil, readBool}, {"maxSizeActive", nil, readBool}, {"ttl", nil, integer(0, time.Second)}}

func (p *parser) queueOptions(d *Document, known map[string]field) {
	all := slices.Concat(options, formerOptions)
	set := p.config(known, optionNames(all), "namespace", "task")
	d.Options = p.options(set, all)
	for name, f := range set {
		if isNull(f.value) {
			d.Options[name] = nil
		}
	}
	for _, name := range []string{"retryDelay", "maxSize"} {
		if d.Options[name+"Active"] == false {
			d.Options[name] = 0.0
		}
	}
	ttl := seconds(d.Options["ttl"])
	if age, _ := deletionAges(d.Options); ttl != 0 && ttl != 3600 && (age == 0 || age > ttl) {
		p.reject(set["ttl"].line, "ttl deletes no message; remove it, or write maxWaitTimeSeconds to delete those older than that, consumed or not")
	}
	for _, o := range formerOptions {
		delete(d.Options, o.name)
	}
}

// config returns the fields below "config", and those of the outer names that stand beside it.
func (p *parser) config(known map[string]field, names []string, outerNames ...string) map[string]field {
	set := map[string]field{}
	if config, ok := known["config"]; ok && !isNull(config.value) {
		set = p.known(p.fields(config.value, "config", "retryLimit: 5"), "option", names, func(string) string { return "" })
	}
	for _, name := range outerNames {
		outer, ok := known[name]
		if !ok {
			continue
		}
		if inner, ok := set[name]; ok && (inner.value.Value != outer.value.Value || inner.value.Kind != yaml.ScalarNode) {
			p.reject(inner.line, "%s has another value in line %d; keep one of the two", name, outer.line)
		}
		set[name] = outer
	}
	return set
}

// options reads the values of the options that are set.
func (p *parser) options(set map[string]field, options []option) map[string]any {
	values := map[string]any{}
	for _, o := range options {
		f, ok := set[o.name]
		if !ok || isNull(f.value) {
			continue
		}
		value, err := o.read(f.value)
		if err != nil {
			p.reject(f.line, "%s is %s; %v", o.name, describe(f.value), err)
		}
		values[o.name] = value
	}
	return values
}

// stateKeys are the keys of "queue describe" that set nothing. Its priority repeats the option.
var stateKeys = []string{"id", "createdAt", "storage", "priority", "totals", "segments", "retainedBytes", "partitions", "partitionsTruncated", "sqs"}

// withoutState turns the output of "queue describe" into a document, and returns other fields as they are.
func withoutState(fields []field) []field {
	index := func(key string) int { return slices.IndexFunc(fields, func(f field) bool { return f.key == key }) }
	if index("options") < 0 || index("id") < 0 && index("totals") < 0 {
		return fields
	}
	fields[index("options")].key = "config"
	return slices.DeleteFunc(fields, func(f field) bool { return slices.Contains(stateKeys, f.key) })
}

func (p *parser) group(d *Document, fields []field) {
	known := p.known(fields, "key", []string{"kind", "name", "queue", "start-at", "seek-to", "limits"}, func(key string) string {
		if _, ok := find(key, optionNames(limitOptions)); ok {
			return `put it below "limits"`
		}
		return ""
	})
	d.Name = p.name(d, known, "name")
	d.Queue = p.name(d, known, "queue")
	if f, ok := known["limits"]; ok && !isNull(f.value) {
		d.Limits = p.limits(f)
	}
	for _, key := range []string{"start-at", "seek-to"} {
		switch f, ok := known[key]; {
		case !ok || isNull(f.value):
		case d.Position.Text != "":
			p.reject(f.line, "start-at and seek-to exclude each other; start-at applies only to a new group, and seek-to each time")
		case f.value.Kind != yaml.ScalarNode:
			p.reject(f.line, "%s is %s; write beginning, end or a time", key, describe(f.value))
		default:
			d.Position = p.position(key, f)
		}
	}
}

func (p *parser) position(key string, f field) Position {
	at := Position{Text: f.value.Value, End: timeflag.IsEnd(f.value.Value), OnlyNew: key == "start-at"}
	if !at.End {
		var err error
		if at.Time, err = timeflag.Parse(at.Text, p.now); err != nil {
			p.reject(f.line, `%s: %v, or "end"`, key, err)
		}
	}
	return at
}

// name returns the value of a required key that names a queue or a group.
func (p *parser) name(d *Document, known map[string]field, key string) string {
	f, ok := known[key]
	if !ok || isNull(f.value) || f.value.Kind == yaml.ScalarNode && strings.TrimSpace(f.value.Value) == "" {
		p.reject(cmp.Or(f.line, d.Line), "a %s needs %q", d.Kind, key)
		return ""
	}
	if err := checkName(f.value, d.Kind != KindQueue && key == "name"); err != nil {
		p.reject(f.line, "%s is %s; %v", key, describe(f.value), err)
	}
	return f.value.Value
}

func checkName(n *yaml.Node, group bool) error {
	switch {
	case n.Kind != yaml.ScalarNode:
		return errors.New("it must be text")
	case strings.ContainsFunc(n.Value, unicode.IsControl):
		return errors.New("it must not have control characters")
	case group && len(n.Value) > maxGroupBytes:
		return fmt.Errorf("it must have at most %d bytes", maxGroupBytes)
	case !group && utf8.RuneCountInString(n.Value) > maxNameChars:
		return fmt.Errorf("it must have at most %d characters", maxNameChars)
	}
	return nil
}

// fields returns the entries of a mapping in the order of their lines, with aliases and merge keys
// resolved.
func (p *parser) fields(n *yaml.Node, what, example string) []field {
	if n.Kind != yaml.MappingNode {
		p.reject(n.Line, "%s is %s; it must have keys and values, such as %q", what, describe(n), example)
		return nil
	}
	keyLines := map[string]int{}
	for pair := range slices.Chunk(n.Content, 2) {
		key := pair[0]
		if first, ok := keyLines[key.Value]; ok {
			p.reject(key.Line, "%s is already in line %d; remove one, or start a new document with ---", describe(key), first)
			return nil
		}
		keyLines[key.Value] = key.Line
	}
	var values map[string]yaml.Node
	if err := n.Decode(&values); err != nil {
		p.reject(n.Line, "%s", strings.Join(strings.Fields(strings.TrimPrefix(err.Error(), "yaml: ")), " "))
		return nil
	}
	var fields []field
	for _, key := range slices.Sorted(maps.Keys(values)) {
		value := values[key]
		fields = append(fields, field{key, cmp.Or(keyLines[key], value.Line), resolve(&value)})
	}
	slices.SortStableFunc(fields, func(a, b field) int { return a.line - b.line })
	return fields
}

// known returns the fields by their proper names, and rejects the others. hint may return better
// advice for an unknown key than the most similar name.
func (p *parser) known(fields []field, what string, names []string, hint func(key string) string) map[string]field {
	known := map[string]field{}
	for _, f := range fields {
		name, ok := find(f.key, names)
		if !ok {
			p.reject(f.line, "unknown %s %s; %s", what, quote(f.key), cmp.Or(hint(f.key), suggest(f.key, names)))
			continue
		}
		if first, ok := known[name]; ok {
			p.reject(f.line, "%s is already in line %d as %s; remove one", quote(f.key), first.line, quote(first.key))
		}
		known[name] = f
	}
	return known
}
