package httpapi_test

import (
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"
)

// descriptionText returns the contents of openapi.yaml.
func descriptionText(t *testing.T) string {
	t.Helper()
	text, err := os.ReadFile("openapi.yaml")
	require.NoError(t, err)
	return string(text)
}

// described returns the parsed openapi.yaml. `make web-check` validates it against the OpenAPI specification.
func described(t *testing.T) (doc description) {
	t.Helper()
	require.NoError(t, yaml.Unmarshal([]byte(descriptionText(t)), &doc))
	return doc
}

// description holds the parts of openapi.yaml that the tests read.
type description struct {
	Tags  []struct{ Name, Description string }
	Paths map[string]struct {
		Parameters []parameter
		Operations map[string]operation `yaml:",inline"`
	}
	Components struct {
		Schemas    map[string]any
		Responses  map[string]response
		Parameters map[string]parameter
	}
}

type parameter struct {
	Ref                   string `yaml:"$ref"`
	Name, In, Description string
	Schema                any
	RestOfPath            bool `yaml:"x-queen-rest-of-path"`
}

// response is also the form of a request body.
type response struct {
	Ref         string `yaml:"$ref"`
	Description string
	Content     map[string]struct{ Schema, Example any }
}

// operation is one OpenAPI operation.
type operation struct {
	ID          string `yaml:"operationId"`
	Summary     string
	Tags        []string
	Access      string `yaml:"x-queen-access"`
	Parameters  []parameter
	RequestBody *response `yaml:"requestBody"`
	Responses   map[string]response

	method, path string
}

func (o operation) String() string { return o.method + " " + o.path }

// operations returns all operations, with resolved references and with the parameters of their paths.
func operations(doc description) (all []operation) {
	for template, item := range doc.Paths {
		for method, o := range item.Operations {
			o.method, o.path, o.Parameters = strings.ToUpper(method), template, slices.Concat(item.Parameters, o.Parameters)
			for i, p := range o.Parameters {
				if p.Ref != "" {
					o.Parameters[i] = doc.Components.Parameters[path.Base(p.Ref)]
				}
			}
			for code, r := range o.Responses {
				if r.Ref != "" {
					o.Responses[code] = doc.Components.Responses[path.Base(r.Ref)]
				}
			}
			all = append(all, o)
		}
	}
	return all
}

// route returns the path of the operation in the router's notation.
func (o operation) route() string {
	path := o.path
	for _, p := range o.Parameters {
		if p.In != "path" {
			continue
		}
		if p.RestOfPath {
			before, _, _ := strings.Cut(path, "{"+p.Name+"}")
			return before + "*" // the handler parses whatever follows a name that may contain slashes
		}
		path = strings.ReplaceAll(path, "{"+p.Name+"}", ":"+p.Name)
	}
	return path
}

func TestDescriptionIsServed(t *testing.T) {
	t.Parallel()
	b := setup(t)
	res, body := b.call("GET", "/openapi.yaml", "")
	require.Equal(t, http.StatusOK, res.StatusCode)
	require.Equal(t, "application/yaml", res.Header.Get("Content-Type"))
	require.Equal(t, descriptionText(t), body)
}

// The router and openapi.yaml must have the same routes and access classes.
func TestDescriptionNamesTheRoutesOfTheRouter(t *testing.T) {
	t.Parallel()
	doc := described(t)
	var routed, named []string
	for _, r := range setup(t).api.Routes() {
		routed = append(routed, fmt.Sprintf("%s %s (%s)", r.Method, r.Path, r.Access()))
	}
	for _, o := range operations(doc) {
		named = append(named, fmt.Sprintf("%s %s (%s)", o.method, o.route(), o.Access))
	}
	slices.Sort(routed)
	slices.Sort(named)
	require.Equal(t, routed, slices.Compact(named)) // the actions on a partition share a route
}

func TestEveryRouteDeclaresHowItsQueuesAreFound(t *testing.T) {
	t.Parallel()
	for _, r := range setup(t).api.Routes() {
		require.NotZero(t, r.Queues, "%s %s needs a call of Finding", r.Method, r.Path)
	}
}

// These are project conventions that OpenAPI validation does not cover.
func TestDescriptionIsComplete(t *testing.T) {
	t.Parallel()
	doc := described(t)
	var tags []string
	for _, tag := range doc.Tags {
		require.NotEmpty(t, tag.Description, tag.Name)
		tags = append(tags, tag.Name)
	}
	ids, used := map[string]string{}, map[string]bool{}
	for _, o := range operations(doc) {
		require.NotEmpty(t, o.ID, o)
		require.Empty(t, ids[o.ID], "%s: the name of another operation", o)
		ids[o.ID] = o.String()
		require.NotEmpty(t, o.Summary, o)
		require.False(t, strings.HasSuffix(o.Summary, "."), "%s: a summary must not end in a period", o)
		require.Len(t, o.Tags, 1, o)
		require.Contains(t, tags, o.Tags[0], o)
		used[o.Tags[0]] = true
		o.requireParameters(t)
		o.requireResponses(t)
	}
	require.Len(t, used, len(tags), "a tag without operations")
}

var placeholder = regexp.MustCompile(`\{(\w+)\}`)

func (o operation) requireParameters(t *testing.T) {
	t.Helper()
	var inPath, declared []string
	for _, m := range placeholder.FindAllStringSubmatch(o.path, -1) {
		inPath = append(inPath, m[1])
	}
	for _, p := range o.Parameters {
		require.NotEmpty(t, p.Description, "%s: parameter %s", o, p.Name)
		require.NotNil(t, p.Schema, "%s: parameter %s", o, p.Name)
		if p.In == "path" {
			declared = append(declared, p.Name)
		}
	}
	require.ElementsMatch(t, inPath, declared, o)
}

// requireResponses checks that every response with a body has a schema, and that an operation with
// a request body lists the errors of reading one.
func (o operation) requireResponses(t *testing.T) {
	t.Helper()
	codes := map[string]bool{}
	for code, response := range o.Responses {
		codes[code] = true
		require.NotEmpty(t, response.Description, "%s: %s", o, code)
		if code == "204" || code == "304" {
			require.Empty(t, response.Content, o)
			continue
		}
		require.Len(t, response.Content, 1, "%s: %s", o, code)
		for _, content := range response.Content {
			require.NotNil(t, content.Schema, "%s: %s", o, code)
		}
	}
	if o.RequestBody == nil {
		return
	}
	for _, code := range []string{"400", "408", "413", "415", "429", "500"} {
		require.True(t, codes[code], "%s: %s is missing", o, code)
	}
}

func TestDescriptionHasNoUnusedComponents(t *testing.T) {
	t.Parallel()
	doc := described(t)
	text := descriptionText(t)
	require.Empty(t, regexp.MustCompile(`[:-] [&*]\w`).FindAllString(text, -1), "some YAML parsers do not support anchors")
	var names []string
	for name := range doc.Components.Schemas {
		names = append(names, "schemas/"+name)
	}
	for name := range doc.Components.Responses {
		names = append(names, "responses/"+name)
	}
	for name := range doc.Components.Parameters {
		names = append(names, "parameters/"+name)
	}
	for _, name := range names {
		require.Contains(t, text, "'#/components/"+name+"'")
	}
}

// In YAML flow style, a comma in unquoted text silently starts a new key.
func TestDescriptionHasNoStrayKeys(t *testing.T) {
	t.Parallel()
	var root yaml.Node
	require.NoError(t, yaml.Unmarshal([]byte(descriptionText(t)), &root))
	requireKeysAreWords(t, &root)
}

func requireKeysAreWords(t *testing.T, node *yaml.Node) {
	t.Helper()
	for i, child := range node.Content {
		if node.Kind == yaml.MappingNode && i%2 == 0 {
			require.NotContains(t, child.Value, " ", "line %d", child.Line)
		}
		requireKeysAreWords(t, child)
	}
}

// Generators of clients make a member with a default required, and an array without items a list of unknown values.
func TestSchemasSuitGenerators(t *testing.T) {
	t.Parallel()
	var whole map[string]any
	require.NoError(t, yaml.Unmarshal([]byte(descriptionText(t)), &whole))
	var check func(at string, node any)
	check = func(at string, node any) {
		switch node := node.(type) {
		case []any:
			for i, child := range node {
				check(fmt.Sprint(at, "/", i), child)
			}
		case map[string]any:
			if strings.HasPrefix(at, "/components/schemas/") {
				require.NotContains(t, node, "default", "%s: give the default in the description", at)
			}
			if types := fmt.Sprint(node["type"]); types == "array" || strings.HasPrefix(types, "[array") {
				require.Contains(t, node, "items", at)
			}
			for key, child := range node {
				check(at+"/"+key, child)
			}
		}
	}
	check("", whole)
}

func TestExamplesOfTheDescriptionAreValid(t *testing.T) {
	t.Parallel()
	var whole any
	require.NoError(t, yaml.Unmarshal([]byte(descriptionText(t)), &whole))
	compiler, n := jsonschema.NewCompiler(), 0
	require.NoError(t, compiler.AddResource("urn:openapi", whole))
	for _, o := range operations(described(t)) {
		if o.RequestBody == nil || o.RequestBody.Content["application/json"].Example == nil {
			continue
		}
		n++
		at := url.PathEscape(strings.ReplaceAll(o.path, "/", "~1")) + "/" + strings.ToLower(o.method)
		schema, err := compiler.Compile("urn:openapi#/paths/" + at + "/requestBody/content/application~1json/schema")
		require.NoError(t, err, o)
		require.NoError(t, schema.Validate(o.RequestBody.Content["application/json"].Example), o)
	}
	require.NotZero(t, n)
}
