package manifest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"

	"github.com/go-json-experiment/json/jsontext"
	"go.yaml.in/yaml/v3"

	"github.com/queenmq/queen/services/queenctl/internal/credential"
	"github.com/queenmq/queen/services/queenctl/internal/similar"
)

// split returns the root of each document. The elements of a list at the top count as documents.
// After a syntax error it returns the documents before it, and an error that begins with the line.
func split(text []byte) ([]*yaml.Node, error) {
	// YAML includes most of JSON, but neither several values in a row nor escaped surrogate pairs.
	roots, err := splitJSON(text)
	if err != nil {
		jsonRoots, jsonErr := roots, err
		if roots, err = splitYAML(text); err != nil && startsLikeJSON.Match(text) {
			roots, err = jsonRoots, jsonErr
		}
	}
	var documents []*yaml.Node
	for _, root := range roots {
		if root.Kind != yaml.SequenceNode {
			documents = append(documents, root)
			continue
		}
		for _, element := range root.Content {
			documents = append(documents, resolve(element))
		}
	}
	return documents, err
}

var (
	startsLikeJSON = regexp.MustCompile(`^[\s\[]*\{\s*"`)
	yamlErrorLine  = regexp.MustCompile(`^yaml: (?:line (\d+): )?`)
)

func splitYAML(text []byte) ([]*yaml.Node, error) {
	var roots []*yaml.Node
	for decoder := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var document yaml.Node
		err := decoder.Decode(&document)
		if errors.Is(err, io.EOF) {
			return roots, nil
		}
		if err != nil {
			where := "at or after its start"
			if match := yamlErrorLine.FindStringSubmatch(err.Error()); match != nil && match[1] != "" {
				where = "line " + match[1]
			}
			return roots, fmt.Errorf("%s: invalid YAML: %s; check the quotes and colons from there on, and indent with spaces",
				where, yamlErrorLine.ReplaceAllString(err.Error(), ""))
		}
		roots = append(roots, resolve(document.Content[0]))
	}
}

func splitJSON(text []byte) ([]*yaml.Node, error) {
	var roots []*yaml.Node
	r := jsonReader{text: text, tokens: json.NewDecoder(bytes.NewReader(text)), line: 1}
	r.tokens.UseNumber()
	// A first pass over each value checks its syntax, limits its depth, and rejects a lone surrogate such as \ud800,
	// which encoding/json reads as U+FFFD. Repeated keys are reported later, with both lines.
	for values := jsontext.NewDecoder(bytes.NewReader(text), jsontext.AllowDuplicateNames(true)); ; {
		_, err := values.ReadValue()
		if errors.Is(err, io.EOF) {
			return roots, nil
		}
		if err != nil {
			end := len(bytes.TrimSpace(text))
			if syntax, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
				end, err = min(end, int(syntax.ByteOffset)), syntax.Err
			}
			return roots, fmt.Errorf("line %d: invalid JSON: %w", r.lineAt(end), err)
		}
		roots = append(roots, r.node())
	}
}

// jsonReader turns valid JSON into YAML nodes with line numbers.
type jsonReader struct {
	text         []byte
	tokens       *json.Decoder
	offset, line int // how far lines are counted
}

func (r *jsonReader) lineAt(offset int) int {
	offset = min(max(offset, r.offset), len(r.text))
	r.line += bytes.Count(r.text[r.offset:offset], []byte("\n"))
	r.offset = offset
	return r.line
}

func (r *jsonReader) node() *yaml.Node {
	token, _ := r.tokens.Token() // the syntax is checked
	n := &yaml.Node{Kind: yaml.ScalarNode, Line: r.lineAt(int(r.tokens.InputOffset()))}
	switch token := token.(type) {
	case json.Delim:
		n.Kind = yaml.SequenceNode
		if token == '{' {
			n.Kind = yaml.MappingNode
		}
		for r.tokens.More() {
			n.Content = append(n.Content, r.node())
		}
		_, _ = r.tokens.Token() // the closing bracket
	case string:
		n.Tag, n.Value = "!!str", token
	case nil:
		n.Tag = "!!null"
	default:
		n.Value = fmt.Sprint(token)
	}
	return n
}

func resolve(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

func isNull(n *yaml.Node) bool { return n.ShortTag() == "!!null" }

// describe shows a value in an error.
func describe(n *yaml.Node) string {
	switch n.Kind {
	case yaml.MappingNode:
		return "a mapping"
	case yaml.SequenceNode:
		return "a list"
	default:
		return quote(n.Value)
	}
}

func quote(s string) string {
	const shown = 60
	// A missing blank or colon makes a secret part of a key or of another value.
	if before, _, found := strings.Cut(s, credential.SecretPrefix); found {
		s = before + credential.SecretPrefix + "..."
	}
	if runes := []rune(s); len(runes) > shown {
		s = string(runes[:shown]) + "..."
	}
	return strconv.Quote(s)
}

// find returns the name of which word is a spelling.
func find(word string, names []string) (string, bool) {
	word = similar.Fold(word)
	for _, name := range names {
		if similar.Fold(name) == word {
			return name, true
		}
	}
	return "", false
}
