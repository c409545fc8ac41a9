package contract

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"strconv"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"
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
	paths []path
}

// Parse reads the text of a description.
func Parse(text []byte) (*Contract, error) {
	paths, err := parse(text)
	if err != nil {
		return nil, fmt.Errorf("parse the description of the routes: %w", err)
	}
	return &Contract{paths: paths}, nil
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
	undescribed := p == nil || p.operations[req.Method] == nil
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
	op := p.operations[req.Method]
	if op == nil && req.Method == http.MethodHead {
		op = p.operations[http.MethodGet]
	}
	want, ok := op[strconv.Itoa(a.Status)]
	if !ok {
		return fmt.Errorf("%s %s has no response with status %d", req.Method, p.template, a.Status)
	}
	return errors.Join(want.verifyHeaders(a.Header), want.verifyBody(req.Method, a))
}

// operation holds the described responses by status.
type operation map[string]response

// response is the description of one response.
type response struct {
	headers map[string]header
	content map[string]*jsonschema.Schema // by media type
}

type header struct {
	required bool
	schema   *jsonschema.Schema
}

func (r response) verifyHeaders(sent http.Header) error {
	var errs []error
	for name, want := range r.headers {
		values := sent.Values(name)
		if want.required && len(values) == 0 {
			errs = append(errs, fmt.Errorf("the header %s is missing", name))
		}
		for _, text := range values {
			// A header is text, even if its schema describes a number.
			if number, err := strconv.ParseInt(text, 10, 64); err == nil && want.schema.Validate(number) == nil {
				continue
			}
			if err := want.schema.Validate(text); err != nil {
				errs = append(errs, fmt.Errorf("the header %s is %q: %w", name, text, err))
			}
		}
	}
	return errors.Join(errs...)
}

func (r response) verifyBody(method string, a Response) error {
	if len(r.content) == 0 {
		return nil
	}
	mediaType, _, _ := strings.Cut(a.Header.Get("Content-Type"), ";")
	schema, ok := r.content[mediaType]
	if !ok {
		return fmt.Errorf("the content type %q is not described", mediaType)
	}
	if method == http.MethodHead || mediaType != "application/json" {
		return nil
	}
	value, err := decodeJSON(a.Body)
	if err != nil {
		return fmt.Errorf("the body cannot be decoded: %w", err)
	}
	return schema.Validate(value)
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
	template   string
	segments   []string
	rest       int                  // index of the segment that matches the rest of the path, or 0
	operations map[string]operation // by method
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
func decodeJSON(body []byte) (any, error) {
	d := json.NewDecoder(bytes.NewReader(body))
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
