package contract

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"slices"
	"strings"

	validator "github.com/pb33f/libopenapi-validator"
	"github.com/pb33f/libopenapi-validator/config"
	"github.com/pb33f/libopenapi-validator/content"
	"github.com/pb33f/libopenapi-validator/responses"
	v3 "github.com/pb33f/libopenapi/datamodel/high/v3"
)

// These are the responses to a request that matches no route or no method.
const (
	noSuchRoute  = `{"error":"Not Found","code":"no_such_route"}`
	wrongMethod  = `{"error":"method not allowed"}`
	allowMissing = "a 405 response has no Allow header"
)

// badTenant is the response of any route to a malformed tenant header.
const badTenant = `{"error":"invalid x-queen-tenant header (must be a UUID)"}`

// Contract checks responses against an OpenAPI description. It is safe for concurrent use.
type Contract struct {
	check responses.ResponseBodyValidator
	paths []path
}

// Parse reads the text of a description.
func Parse(text []byte) (*Contract, error) {
	doc, err := parse(text)
	if err != nil {
		return nil, fmt.Errorf("parse the description of the routes: %w", err)
	}
	// This validator compiles all schemas in advance, because compiling is not safe for concurrent
	// use.
	v := validator.NewValidatorFromV3Model(doc, config.WithFormatAssertions(),
		config.WithBodyDecoder("application/json", content.DecoderFunc(decodeJSON)))
	c := &Contract{check: v.GetResponseBodyValidator()}
	for template, item := range doc.Paths.PathItems.FromOldest() {
		c.paths = append(c.paths, newPath(template, item))
	}
	// '{' sorts after every letter, so literal segments match before parameters.
	slices.SortFunc(c.paths, func(a, b path) int { return strings.Compare(a.template, b.template) })
	return c, nil
}

// Response is one HTTP response.
type Response struct {
	Status int
	Header http.Header
	Body   []byte
}

// Verify compares the response to a request with the description.
func (c *Contract) Verify(req *http.Request, a Response) error {
	p := c.find(req.URL.EscapedPath())
	if bare, ok := strings.CutSuffix(req.URL.EscapedPath(), "/"); ok {
		// One trailing slash is allowed unless the path ends in a parameter.
		if literal := c.find(bare); literal != nil && !strings.HasSuffix(literal.template, "}") && (p == nil || a.Status != http.StatusNotFound) {
			p = literal
		}
	}
	undescribed := p == nil || p.item.GetOperations().GetOrZero(strings.ToLower(req.Method)) == nil
	switch {
	case undescribed && (a.Status == http.StatusUnauthorized || a.Status == http.StatusForbidden):
		return nil // authentication comes before routing
	case a.Status == http.StatusBadRequest && req.Header.Get("x-queen-tenant") != "" && string(a.Body) == badTenant:
		return nil
	case p == nil:
		return a.mustBe(req, http.StatusNotFound, noSuchRoute)
	case a.Status == http.StatusMethodNotAllowed && undescribed:
		if a.Header.Get("Allow") == "" {
			return errors.New(allowMissing)
		}
		return a.mustBe(req, http.StatusMethodNotAllowed, wrongMethod)
	case a.Status == http.StatusNoContent && len(a.Body) > 0:
		return errors.New("a 204 response has a body")
	}
	res := &http.Response{StatusCode: a.Status, Header: a.Header, Body: io.NopCloser(bytes.NewReader(a.Body))}
	if req.Method == http.MethodHead {
		res.Body = http.NoBody
	}
	_, problems := c.check.ValidateResponseBodyWithPathItem(req, res, p.item, p.template)
	var errs []error
	for _, problem := range problems {
		errs = append(errs, fmt.Errorf("%s: %s", problem.Message, problem.Reason))
		for _, s := range problem.SchemaValidationErrors {
			errs = append(errs, fmt.Errorf("at %s: %s", s.FieldPath, s.Reason))
		}
	}
	return errors.Join(errs...)
}

func (a Response) mustBe(req *http.Request, status int, body string) error {
	if req.Method == http.MethodHead {
		body = ""
	}
	if a.Status != status || string(a.Body) != body {
		return fmt.Errorf("only %d %s is described", status, body)
	}
	return nil
}

// path is a path of the description.
type path struct {
	template string
	segments []string
	rest     int // index of the segment that matches the rest of the path, or 0
	item     *v3.PathItem
}

func newPath(template string, item *v3.PathItem) path {
	p := path{template: template, segments: strings.Split(template, "/"), item: item}
	parameters := item.Parameters
	for _, op := range item.GetOperations().FromOldest() {
		parameters = slices.Concat(parameters, op.Parameters)
	}
	for _, parameter := range parameters {
		if rest := parameter.Extensions.GetOrZero("x-queen-rest-of-path"); rest != nil && rest.Value == "true" {
			p.rest = slices.Index(p.segments, "{"+parameter.Name+"}")
		}
	}
	return p
}

// find returns the path that matches a request, or nil.
func (c *Contract) find(escaped string) *path {
	segments := strings.Split(escaped, "/")
	for i := range c.paths {
		if c.paths[i].matches(segments) {
			return &c.paths[i]
		}
	}
	return nil
}

func (p *path) matches(segments []string) bool {
	more := len(segments) - len(p.segments)
	if more < 0 || more > 0 && p.rest == 0 {
		return false
	}
	for i, want := range p.segments {
		at := i
		if p.rest > 0 && i > p.rest {
			at += more
		}
		if want != segments[at] && !strings.HasPrefix(want, "{") {
			return false
		}
	}
	return true
}

// decodeJSON decodes a body that may hold numbers beyond the range of a float64.
func decodeJSON(in *content.DecodeInput) (any, error) {
	d := json.NewDecoder(in.Body)
	d.UseNumber()
	var value any
	if err := d.Decode(&value); err != nil {
		return nil, err
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return nil, errors.New("something follows the value")
	}
	return bounded(value), nil
}

func bounded(value any) any {
	switch v := value.(type) {
	case map[string]any:
		for key, child := range v {
			v[key] = bounded(child)
		}
	case []any:
		for i, child := range v {
			v[i] = bounded(child)
		}
	case json.Number:
		n, _ := v.Float64() // infinite when it is out of range
		return max(-math.MaxFloat64, min(n, math.MaxFloat64))
	}
	return value
}
