package httpapi

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"unicode/utf8"

	"github.com/labstack/echo/v4"

	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/engine/kv"
	"github.com/queenmq/queen/services/broker/internal/limits/admission"
)

// Reasons for rejecting a request on keys before it reaches the engine.
const (
	reasonQueryString = "kv_no_query_string"
	reasonFieldInPath = "kv_field_in_path"
	reasonNamespace   = "kv_bad_namespace"
	reasonKey         = "kv_bad_key"
	reasonCondition   = "kv_bad_condition"
	reasonBodySize    = "kv_body_too_large"
	reasonBodiesBusy  = "kv_bodies_in_flight"
)

// kvBatch handles POST /api/v1/kv.
func (a *API) kvBatch(c echo.Context) error {
	if problem := unsupportedCondition(c); problem != "" {
		return badKV(reasonCondition, problem+`; use "expect" in an operation`)
	}
	return a.withKVBody(c, func(body []byte) error {
		ops, warnings, err := wire.ReadKVOperations(body)
		if err != nil {
			return badKVBody(err)
		}
		if ops.Deletes {
			if err := noQuery(c); err != nil {
				return err
			}
		}
		a.warn(c, warnings)
		if err := a.reserveForKeys(c, ops.Array); err != nil {
			return err
		}
		outcome, err := a.deps.Keys.Apply(c.Request().Context(), a.tenant(c), ops.Array)
		if err != nil {
			return err
		}
		if outcome.Lost != nil {
			return respond(c, http.StatusOK, wire.AppendKVLost(nil, *outcome.Lost))
		}
		return a.respondIn(c, http.StatusOK, len(outcome.Results)+len(`{"results":}`), func(dst []byte) []byte {
			return wire.AppendResults(dst, outcome.Results)
		})
	})
}

// kvGet handles GET /api/v1/kv/:ns/*key.
func (a *API) kvGet(c echo.Context) error {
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
		expectWrite(c, 0)
		return c.NoContent(http.StatusNotModified)
	}
	return respond(c, http.StatusOK, element)
}

// kvPut handles PUT /api/v1/kv/:ns/*key.
func (a *API) kvPut(c echo.Context) error { return a.kvWrite(c, "put", wire.ReadKVPut) }

// kvDelete handles DELETE /api/v1/kv/:ns/*key.
func (a *API) kvDelete(c echo.Context) error { return a.kvWrite(c, "delete", wire.ReadKVDelete) }

// kvWrite writes the key of the path and responds with the result.
func (a *API) kvWrite(c echo.Context, op string, read func(body []byte) ([]byte, wire.Warnings, error)) error {
	return a.withKVBody(c, func(body []byte) error {
		members, warnings, err := read(body)
		if err != nil {
			return badKVBody(err)
		}
		a.warn(c, warnings)
		cond, err := keyConditionOf(c)
		if err != nil {
			return err
		}
		if members, err = cond.appendTo(members); err != nil {
			return err
		}
		if err := exchangeOf(c).reserve(a.cfg.MaxKVValueBytes); err != nil {
			return err
		}
		outcome, err := a.kvOne(c, op, members)
		switch {
		case err != nil:
			return err
		case outcome.Lost != nil:
			return respond(c, http.StatusOK, wire.AppendKVLost(nil, *outcome.Lost))
		}
		element := only(outcome.Results)
		if cond.given() {
			if result := keyResultOf(element); result.Reason == conditionFalse {
				setETag(c, result.Version)
				return cond.failure(result.Version)
			}
		}
		return respond(c, http.StatusOK, element)
	})
}

// kvOne runs one operation on the key in the path.
func (a *API) kvOne(c echo.Context, op string, members []byte) (kv.Outcome, error) {
	namespace, key, err := kvNames(c)
	if err != nil {
		return kv.Outcome{}, err
	}
	return a.deps.Keys.Apply(c.Request().Context(), a.tenant(c), wire.AppendKVOperation(nil, op, namespace, key, members))
}

// kvNames returns the namespace and the key in the path, each decoded once. A key may contain
// slashes, escaped or not.
func kvNames(c echo.Context) (namespace, key string, err error) {
	if err := noQuery(c); err != nil {
		return "", "", err
	}
	if namespace, err = kvName(c.Param("ns"), reasonNamespace); err != nil {
		return "", "", err
	}
	key, err = kvName(c.Param("*"), reasonKey)
	return namespace, key, err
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
func noQuery(c echo.Context) error {
	if problem := unwantedQuery(c); problem != "" {
		return badKV(reasonQueryString, problem)
	}
	return nil
}

// unwantedQuery returns an error text if a call without parameters has a query, and "" otherwise.
func unwantedQuery(c echo.Context) string {
	if text := c.Request().URL.RawQuery; text != "" {
		return fmt.Sprintf("this call takes no parameters, got %.80q", text)
	}
	return ""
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

// withKVBody is like withBody but converts errors to the format of the key routes.
func (a *API) withKVBody(c echo.Context, use func(body []byte) error) error {
	err := a.withBody(c, use)
	var bad *wire.Error
	switch {
	case errors.As(err, &bad):
		return badKV(kv.ReasonBadBody, bad.Text)
	case errors.Is(err, errEncoding):
		return &wire.Refusal{Code: kv.CodeBadRequest, Reason: kv.ReasonBadBody, Detail: err.Error(), Cause: err}
	case errors.Is(err, errTooLarge):
		return &wire.Refusal{Code: wire.CodePayloadTooLarge, Reason: reasonBodySize, Detail: err.Error()}
	case errors.Is(err, errBusy):
		return &wire.Refusal{Code: wire.CodeRateLimited, Reason: reasonBodiesBusy, Detail: err.Error(), RetryAfter: admission.RetryAfter}
	case errors.Is(err, errCutOff), errors.Is(err, errFraming):
		return badKV(kv.ReasonBadBody, err.Error())
	}
	return err
}

// badKVBody rejects a body that cannot be parsed.
func badKVBody(err error) error {
	var inPath *wire.FieldInPathError
	if errors.As(err, &inPath) {
		return badKV(reasonFieldInPath, err.Error())
	}
	return badKV(kv.ReasonBadBody, err.Error())
}

func badKV(reason, detail string) error {
	return &wire.Refusal{Code: kv.CodeBadRequest, Reason: reason, Detail: detail}
}
