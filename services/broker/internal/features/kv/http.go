package kv

import (
	"cmp"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"unicode/utf8"

	"github.com/queenmq/queen/services/broker/internal/core"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/httpapi"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/wire"
)

// Build returns the Service and adds its routes.
func Build(c *core.Core, api *httpapi.API) *Service {
	s := New(c.Config.KV, c.Config.KVPoolSize(), Deps{Store: Database{c.KeysDB.DB}, Gate: c.Quotas, Meter: c.Meter("kv")})
	(&Routes{API: api, Keys: s}).Register()
	return s
}

// Routes serves the routes of keys.
type Routes struct {
	*httpapi.API
	Keys *Service
}

// Reasons for rejecting a request on keys before it reaches the engine.
const (
	reasonQueryString = "kv_no_query_string"
	reasonFieldInPath = "kv_field_in_path"
	reasonNamespace   = "kv_bad_namespace"
	reasonBadKey      = "kv_bad_key"
	reasonCondition   = "kv_bad_condition"
	reasonBodySize    = "kv_body_too_large"
	reasonBodiesBusy  = "kv_bodies_in_flight"
)

// Register adds the routes.
func (a *Routes) Register() {
	a.Add(http.MethodPost, "/api/v1/kv", entry.WriteKeys, a.kvBatch).Finding(httpapi.Named)
	// Never add a literal segment in the position of the key: it would hide the key with that name.
	a.AddRead("/api/v1/kv/:ns/*", entry.Read, a.kvGet).Finding(httpapi.Named)
	a.Add(http.MethodPut, "/api/v1/kv/:ns/*", entry.WriteKeys, a.kvPut).Finding(httpapi.Named)
	a.Add(http.MethodDelete, "/api/v1/kv/:ns/*", entry.DeleteItem, a.kvDelete).Finding(httpapi.Named)
	a.Read("/api/v1/resources/kv/namespaces", entry.Read, a.kvNamespaces).Finding(httpapi.Listed)
	a.Add(http.MethodPost, "/api/v1/resources/kv/list", entry.Read, a.kvList).Finding(httpapi.Named)
}

// kvBatch handles POST /api/v1/kv.
func (a *Routes) kvBatch(c *httpapi.Exchange) error {
	if problem := httpapi.UnsupportedCondition(c); problem != "" {
		return badKV(reasonCondition, problem+`; use "expect" in an operation`)
	}
	body, err := kvBody(c)
	if err != nil {
		return err
	}
	ops, warnings, err := wire.ReadKVOperations(body)
	if err != nil {
		return badKVBody(err)
	}
	if err := noQuery(c); err != nil {
		return err
	}
	c.Warn(warnings)
	if err := c.Call.CheckKeyOperations(ops); err != nil {
		return err
	}
	if err := c.Call.Response.ReserveForKeys(c.Ctx(), ops); err != nil {
		return err
	}
	outcome, err := a.Keys.Apply(c.Ctx(), c.Call.Tenant, ops)
	if err != nil {
		return err
	}
	if outcome.Lost != nil {
		return c.Respond(http.StatusOK, AppendLost(nil, *outcome.Lost))
	}
	return c.RespondIn(http.StatusOK, len(outcome.Results)+len(`{"results":}`), func(dst []byte) []byte {
		return wire.AppendResults(dst, outcome.Results)
	})
}

// kvGet handles GET /api/v1/kv/:ns/*key.
func (a *Routes) kvGet(c *httpapi.Exchange) error {
	cond, err := keyConditionOf(c)
	if err != nil {
		return err
	}
	outcome, err := a.kvOne(c, "get", nil)
	if err != nil {
		return err
	}
	element := only(outcome.Results)
	version := keyResultOf(element).Version
	setETag(c, version)
	switch {
	case !cond.matchHolds(version):
		return cond.failure(version)
	case !cond.noneMatchHolds(version):
		return c.RespondEmpty(http.StatusNotModified)
	}
	return c.Respond(http.StatusOK, element)
}

// kvPut handles PUT /api/v1/kv/:ns/*key.
func (a *Routes) kvPut(c *httpapi.Exchange) error { return a.kvWrite(c, "put", ReadPut) }

// kvDelete handles DELETE /api/v1/kv/:ns/*key.
func (a *Routes) kvDelete(c *httpapi.Exchange) error {
	return a.kvWrite(c, "delete", ReadDelete)
}

// kvWrite writes the key of the path and responds with the result.
func (a *Routes) kvWrite(c *httpapi.Exchange, op string, read func(body []byte) ([]byte, wire.Warnings, error)) error {
	body, err := kvBody(c)
	if err != nil {
		return err
	}
	members, warnings, err := read(body)
	if err != nil {
		return badKVBody(err)
	}
	c.Warn(warnings)
	cond, err := keyConditionOf(c)
	if err != nil {
		return err
	}
	if members, err = cond.appendTo(members); err != nil {
		return err
	}
	if err := c.Call.Response.Reserve(c.Ctx(), a.Gate.Memory.MaxKVValueBytes); err != nil {
		return err
	}
	outcome, err := a.kvOne(c, op, members)
	switch {
	case err != nil:
		return err
	case outcome.Lost != nil:
		return c.Respond(http.StatusOK, AppendLost(nil, *outcome.Lost))
	}
	element := only(outcome.Results)
	if cond.given() {
		if result := keyResultOf(element); result.Reason == conditionFalse {
			setETag(c, result.Version)
			return cond.failure(result.Version)
		}
	}
	return c.Respond(http.StatusOK, element)
}

// kvOne runs one operation on the key in the path.
func (a *Routes) kvOne(c *httpapi.Exchange, op string, members []byte) (Outcome, error) {
	namespace, key, err := kvNames(c)
	if err != nil {
		return Outcome{}, err
	}
	return a.Keys.Apply(c.Ctx(), c.Call.Tenant, AppendOperation(nil, op, namespace, key, members))
}

// kvNames returns the namespace and the key in the path, each decoded once. A key may contain
// slashes, escaped or not.
func kvNames(c *httpapi.Exchange) (namespace, key string, err error) {
	if err := noQuery(c); err != nil {
		return "", "", err
	}
	if namespace, err = kvName(c.Param("ns"), reasonNamespace); err != nil {
		return "", "", err
	}
	key, err = kvName(c.Param("*"), reasonBadKey)
	return namespace, key, cmp.Or(err, c.Call.CheckNamespace(namespace))
}

func kvName(raw, reason string) (string, error) {
	name, err := url.PathUnescape(raw)
	switch {
	case err != nil:
		return "", badKV(reason, "bad escape in the path: "+err.Error())
	case !utf8.ValidString(name):
		return "", badKV(reason, "a name in the path is not valid UTF-8")
	}
	return name, nil
}

// noQuery rejects query parameters, because a client that sends them expects them to have an
// effect.
func noQuery(c *httpapi.Exchange) error {
	if problem := httpapi.UnwantedQuery(c); problem != "" {
		return badKV(reasonQueryString, problem)
	}
	return nil
}

// only returns the element of a JSON array of length one.
func only(array []byte) []byte { return array[1 : len(array)-1] }

// keyResult holds the members of an operation's result that the handlers need.
type keyResult struct {
	Reason  string `json:"reason"`
	Version int64  `json:"version"` // 0 for an absent key
}

func keyResultOf(element []byte) keyResult {
	var r keyResult
	_ = json.Unmarshal(element, &r) // JSON from the database is valid
	return r
}

// kvBody reads the body, and converts errors to the format of the key routes.
func kvBody(c *httpapi.Exchange) ([]byte, error) {
	body, err := c.Body()
	var bad *wire.Error
	switch {
	case errors.As(err, &bad):
		err = badKV(ReasonBadBody, bad.Text)
	case errors.Is(err, httpapi.ErrEncoding):
		err = &wire.RejectionError{Code: entry.CodeKVBadRequest, Reason: ReasonBadBody, Detail: err.Error(), Cause: err}
	case errors.Is(err, limits.ErrTooLarge):
		err = &wire.RejectionError{Code: wire.CodePayloadTooLarge, Reason: reasonBodySize, Detail: err.Error()}
	case errors.Is(err, limits.ErrMemoryBusy):
		err = &wire.RejectionError{Code: wire.CodeRateLimited, Reason: reasonBodiesBusy, Detail: err.Error(), RetryAfter: limits.RetryAfter}
	case errors.Is(err, httpapi.ErrCutOff), errors.Is(err, httpapi.ErrFraming):
		err = badKV(ReasonBadBody, err.Error())
	}
	return body, err
}

// badKVBody rejects a body that cannot be parsed.
func badKVBody(err error) error {
	var inPath *FieldInPathError
	if errors.As(err, &inPath) {
		return badKV(reasonFieldInPath, err.Error())
	}
	return badKV(ReasonBadBody, err.Error())
}

func badKV(reason, detail string) error {
	return &wire.RejectionError{Code: entry.CodeKVBadRequest, Reason: reason, Detail: detail}
}

// kvNamespaces handles GET /api/v1/resources/kv/namespaces.
func (a *Routes) kvNamespaces(c *httpapi.Exchange) error {
	if err := noQuery(c); err != nil {
		return err
	}
	httpapi.WarnOfCondition(c)
	list, err := a.Keys.Namespaces(c.Ctx(), c.Call.Scope())
	if err != nil {
		return err
	}
	return c.RespondValue(http.StatusOK, map[string]json.RawMessage{"namespaces": list})
}

// kvList handles POST /api/v1/resources/kv/list.
func (a *Routes) kvList(c *httpapi.Exchange) error {
	if err := noQuery(c); err != nil {
		return err
	}
	body, err := kvBody(c)
	if err != nil {
		return err
	}
	page, warnings, err := ReadPage(body)
	if err != nil {
		return badKVBody(err)
	}
	c.Warn(warnings)
	httpapi.WarnOfCondition(c)
	if err := c.Call.CheckNamespace(page.Namespace); err != nil {
		return err
	}
	if err := c.Call.Response.Reserve(c.Ctx(), limits.KVReadBytes); err != nil {
		return err
	}
	return c.Result(a.Keys.List(c.Ctx(), c.Call.Tenant, page))
}
