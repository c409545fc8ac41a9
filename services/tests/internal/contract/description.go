package contract

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"go.yaml.in/yaml/v3"
)

// location is the name under which the schema compiler knows the description.
const location = "urn:queen:openapi"

// openCopy is the name suffix of a schema's open copy, which allOf compositions refer to.
const openCopy = ".open"

// parse returns the paths of a description, in the order in which they match. It needs only a JSON
// Schema library. libopenapi could read the description too, but it takes minutes to compile, and
// its generic types slow the compilation of every package that imports the harness.
func parse(text []byte) ([]path, error) {
	whole, err := closedDescription(text)
	if err != nil {
		return nil, err
	}
	r := &reader{root: node{value: whole}, compiler: jsonschema.NewCompiler()}
	r.compiler.AssertFormat()
	r.compiler.RegisterFormat(integerFormat(32))
	r.compiler.RegisterFormat(integerFormat(64))
	if err := r.compiler.AddResource(location, whole); err != nil {
		return nil, err
	}
	for _, schema := range r.root.at("components").at("schemas").children() {
		r.compile(schema)
	}
	var paths []path
	for template, item := range r.root.at("paths").children() {
		paths = append(paths, r.path(template, item))
	}
	if len(paths) == 0 {
		return nil, errors.New("no paths")
	}
	// '{' sorts after every letter, so literal segments match before parameters.
	slices.SortFunc(paths, func(a, b path) int { return strings.Compare(a.template, b.template) })
	return paths, errors.Join(r.errs...)
}

// integerFormat returns OpenAPI's format int32 or int64, which JSON Schema does not define.
func integerFormat(bits int) *jsonschema.Format {
	limit := math.Ldexp(1, bits-1)
	return &jsonschema.Format{Name: "int" + strconv.Itoa(bits), Validate: func(value any) error {
		if n, ok := value.(float64); ok && (n < -limit || n >= limit || n != math.Trunc(n)) {
			return fmt.Errorf("it is not an integer of %d bits", bits)
		}
		return nil
	}}
}

// node is a value of the description, with its JSON pointer.
type node struct {
	value   any
	pointer string
}

// at returns a member of an object. The value of a missing member is nil.
func (n node) at(key string) node {
	object, _ := n.value.(map[string]any)
	token := strings.ReplaceAll(strings.ReplaceAll(key, "~", "~0"), "/", "~1")
	return node{object[key], n.pointer + "/" + url.PathEscape(token)}
}

// children returns the members of an object by name.
func (n node) children() map[string]node {
	object, _ := n.value.(map[string]any)
	children := map[string]node{}
	for key := range object {
		children[key] = n.at(key)
	}
	return children
}

// reader compiles the schemas of a description, and collects the errors.
type reader struct {
	root     node
	compiler *jsonschema.Compiler
	errs     []error
}

func (r *reader) path(template string, item node) path {
	p := path{template: template, segments: strings.Split(template, "/"), operations: map[string]operation{}}
	parameters, _ := item.at("parameters").value.([]any)
	for method, op := range item.children() {
		responses := op.at("responses").children()
		if len(responses) == 0 {
			continue // not an operation
		}
		own, _ := op.at("parameters").value.([]any)
		parameters = slices.Concat(parameters, own)
		described := operation{}
		for status, n := range responses {
			described[status] = r.response(r.resolve(n))
		}
		p.operations[strings.ToUpper(method)] = described
	}
	for _, value := range parameters {
		if parameter := r.resolve(node{value: value}); parameter.at("x-queen-rest-of-path").value == true {
			p.rest = slices.Index(p.segments, fmt.Sprintf("{%s}", parameter.at("name").value))
		}
	}
	return p
}

func (r *reader) response(n node) response {
	described := response{headers: map[string]header{}, content: map[string]*jsonschema.Schema{}}
	for name, h := range n.at("headers").children() {
		h = r.resolve(h)
		required, _ := h.at("required").value.(bool)
		described.headers[name] = header{required, r.compile(h.at("schema"))}
	}
	for mediaType, content := range n.at("content").children() {
		described.content[mediaType] = r.compile(content.at("schema"))
	}
	return described
}

// resolve returns the target of a reference, and any other node as it is.
func (r *reader) resolve(n node) node {
	ref, ok := n.at("$ref").value.(string)
	if !ok {
		return n
	}
	target := r.root
	for key := range strings.SplitSeq(strings.TrimPrefix(ref, "#/"), "/") {
		target = target.at(key)
	}
	if target.value == nil {
		r.errs = append(r.errs, fmt.Errorf("%s does not exist", ref))
	}
	return r.resolve(target)
}

func (r *reader) compile(n node) *jsonschema.Schema {
	schema, err := r.compiler.Compile(location + "#" + n.pointer)
	if err != nil {
		r.errs = append(r.errs, err)
	}
	return schema
}

// closedDescription decodes a description and closes its schemas. Clients must ignore undescribed
// members, but the broker under test must not send any.
func closedDescription(text []byte) (any, error) {
	var whole map[string]any
	if err := yaml.Unmarshal(text, &whole); err != nil {
		return nil, err
	}
	closeSchemas(whole)
	components, _ := whole["components"].(map[string]any)
	schemas, ok := components["schemas"].(map[string]any)
	if !ok {
		return nil, errors.New("no schemas among the components")
	}
	for name, schema := range maps.Clone(schemas) {
		closed, _ := schema.(map[string]any)
		open := maps.Clone(closed)
		delete(open, "unevaluatedProperties")
		schemas[name+openCopy] = open
	}
	// The compiler accepts only the types of decoded JSON.
	encoded, err := json.Marshal(whole)
	if err != nil {
		return nil, err
	}
	return jsonschema.UnmarshalJSON(bytes.NewReader(encoded))
}

// closeSchemas forbids undeclared members in all objects below a node. The parts of an allOf stay
// open, because each declares only some of the members.
func closeSchemas(node any) {
	switch n := node.(type) {
	case map[string]any:
		parts, composed := n["allOf"].([]any)
		if _, object := n["properties"].(map[string]any); object || composed {
			n["unevaluatedProperties"] = false
		}
		for key, child := range n {
			if key != "allOf" {
				closeSchemas(child)
			}
		}
		for _, part := range parts {
			openPart(part)
		}
	case []any:
		for _, child := range n {
			closeSchemas(child)
		}
	}
}

func openPart(part any) {
	schema, ok := part.(map[string]any)
	if !ok {
		return
	}
	if ref, ok := schema["$ref"].(string); ok {
		schema["$ref"] = ref + openCopy
		return
	}
	closeSchemas(schema)
	delete(schema, "unevaluatedProperties")
}
