package sqs

import (
	"encoding/json"
	"errors"
	"net/http"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/queenmq/queen/services/broker/internal/core"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/features/admin"
	"github.com/queenmq/queen/services/broker/internal/httpapi"
	"github.com/queenmq/queen/services/internal/wire"
)

// Build returns the Service and adds its routes to the native API. They work without the SQS port too.
func Build(c *core.Core, api *httpapi.API, management *admin.Service) *Service {
	s := New(c, management)
	(&Routes{API: api, SQS: s}).Register()
	return s
}

// Routes serves the definitions of SQS queues.
type Routes struct {
	*httpapi.API
	SQS *Service
}

// Register adds the routes.
func (a *Routes) Register() {
	const path = "/api/v1/resources/queues/:queue/sqs"
	a.Read(path, entry.Read, a.getDefinition)
	a.Add(http.MethodPut, path, entry.Configure, httpapi.RejectingQuery(httpapi.RejectingCondition(a.putDefinition)))
}

// getDefinition handles GET /api/v1/resources/queues/:queue/sqs.
func (a *Routes) getDefinition(c *httpapi.Exchange) error {
	queue, err := httpapi.PathName(c, "queue", wire.KindQueue)
	if err != nil {
		return err
	}
	d, err := a.SQS.Definition(c.Ctx(), c.Call, queue)
	if err != nil {
		return nativeError(err)
	}
	return c.RespondValue(http.StatusOK, d)
}

// putDefinition handles PUT /api/v1/resources/queues/:queue/sqs.
func (a *Routes) putDefinition(c *httpapi.Exchange) error {
	queue, err := httpapi.PathName(c, "queue", wire.KindQueue)
	if err != nil {
		return err
	}
	d, err := httpapi.Parse(c, readDefinition)
	if err != nil {
		return err
	}
	if err := a.SQS.Define(c.Ctx(), c.Call, queue, d); err != nil {
		return nativeError(err)
	}
	stored, err := a.SQS.find(c.Ctx(), c.Call.Tenant, queue)
	if err != nil {
		return nativeError(err)
	}
	return c.RespondValue(http.StatusOK, Definition{definedAttributes(stored), stored.Tags})
}

// maxMemberBytes bounds the memory for decoding the attributes or the tags.
const maxMemberBytes = 256 << 10

var definitionNames = wire.NewNames("attributes", "tags").Strict()

func readDefinition(body []byte) (Definition, wire.Warnings, error) {
	f := wire.ReadObject(body, definitionNames)
	d := Definition{readTexts(f, "attributes"), readTexts(f, "tags")}
	return d, f.Warnings(), f.Err()
}

// readTexts reads an object of strings. Numbers and booleans count as their text, and an attribute that is null as empty.
func readTexts(f *wire.Fields, member string) map[string]string {
	var values map[string]jsontext.Value
	if f.Given(member) && (len(f.Raw(member)) > maxMemberBytes || json.Unmarshal(f.Raw(member), &values) != nil) {
		f.Reject(member, "must be an object of at most %d bytes with distinct names", maxMemberBytes)
	}
	texts := map[string]string{}
	for name, value := range values {
		text := string(value)
		if kind := value.Kind(); kind == 'n' && member == "attributes" {
			text = ""
		} else if kind != '0' && kind != 't' && kind != 'f' && (kind != '"' || json.Unmarshal(value, &text) != nil) {
			f.Reject(member, "%.100q must have a string; write a policy as its JSON text", name)
		}
		texts[name] = text
	}
	return texts
}

// nativeError gives the errors of Amazon's API the kinds of the native one.
func nativeError(err error) error {
	rejected, ok := errors.AsType[*Error](err)
	switch {
	case !ok:
		return err
	case rejected.Code == QueueDoesNotExist:
		return &entry.ResultError{Reason: entry.ErrNotFound, Result: json.RawMessage(`{"error":"SQS queue not found"}`)}
	case rejected.Code == ServiceUnavailable, rejected.Code == QueueNameExists: // another request came first
		return &entry.Error{Kind: entry.KindUnavailable, Text: "other requests are changing the queue; try again"}
	}
	return wire.Invalid("%s", rejected.Message)
}
