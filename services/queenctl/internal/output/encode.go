package output

import (
	"bytes"
	"encoding/json"
	"fmt"

	"github.com/tidwall/gjson"
	"go.yaml.in/yaml/v3"
)

// Value is a JSON value in its original text, so that numbers stay exact and members stay in order.
type Value = gjson.Result

// parse encodes v as compact JSON. A json.RawMessage or a Value keeps its numbers and members.
func parse(v any) (Value, error) {
	if value, ok := v.(Value); ok {
		v = json.RawMessage(value.Raw)
	}
	if raw, ok := v.(json.RawMessage); ok && len(raw) == 0 {
		v = nil
	}
	var b bytes.Buffer
	encoder := json.NewEncoder(&b)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(v); err != nil {
		return Value{}, fmt.Errorf("encode the output: %w", err)
	}
	return gjson.ParseBytes(bytes.TrimSpace(b.Bytes())), nil
}

func jsonLine(v Value) []byte { return append(escapeQuoted([]byte(v.Raw)), '\n') }

// jsonIndented returns indented JSON without a final line feed. prefix starts every line but the first.
func jsonIndented(v Value, prefix string) ([]byte, error) {
	var b bytes.Buffer
	if err := json.Indent(&b, []byte(v.Raw), prefix, "  "); err != nil {
		return nil, fmt.Errorf("encode the output: %w", err)
	}
	return escapeQuoted(b.Bytes()), nil
}

func yamlDocument(v Value) ([]byte, error) {
	var b bytes.Buffer
	encoder := yaml.NewEncoder(&b)
	encoder.SetIndent(2)
	err := encoder.Encode(yamlNode(v))
	if err == nil {
		err = encoder.Close()
	}
	if err != nil {
		return nil, fmt.Errorf("encode the output: %w", err)
	}
	return escapeQuoted(b.Bytes()), nil
}

func yamlNode(v Value) *yaml.Node {
	node := &yaml.Node{Kind: yaml.ScalarNode}
	switch {
	case v.IsObject():
		node.Kind = yaml.MappingNode
		for key, member := range v.ForEach {
			node.Content = append(node.Content, yamlNode(key), yamlNode(member))
		}
	case v.IsArray():
		node.Kind = yaml.SequenceNode
		for _, element := range v.ForEach {
			node.Content = append(node.Content, yamlNode(element))
		}
	case v.Type != gjson.String:
		node.Value = v.Raw
	// Encode quotes the strings that a reader would take for another type, such as "no" and "1e3".
	case v.Str == "<<" || Escape(v.Str) != v.Str || node.Encode(v.Str) != nil:
		node = &yaml.Node{Kind: yaml.ScalarNode, Style: yaml.DoubleQuotedStyle, Value: string([]rune(v.Str))}
	}
	return node
}
