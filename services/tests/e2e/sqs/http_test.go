package sqs_test

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"encoding/xml"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/tidwall/gjson"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

const (
	jsonType   = "application/x-amz-json-1.0"
	codePrefix = "AWS.SimpleQueueService."

	accepted         = ""
	invalidValue     = "InvalidParameterValue"
	missingParameter = "MissingParameter"
	noSuchQueue      = codePrefix + "NonExistentQueue"
)

// params holds the members of a request as in the JSON protocol. Unlike the SDK's types, it can
// omit a required member and send an explicit 0.
type params = map[string]any

// protocol builds an unsigned request.
type protocol func(c *client, t testing.TB, action string, p params) *http.Request

// eachProtocol runs a test with a client of the shared installation for each protocol.
func eachProtocol(t *testing.T, test func(*testing.T, rawClient)) {
	for name, build := range map[string]protocol{"JSON": (*client).jsonRequest, "Query": (*client).queryRequest} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, rawClient{shared(t).api, build})
		})
	}
}

// rawClient sends requests in one protocol without the SDK's validation.
type rawClient struct {
	*client
	build protocol
}

func (c *client) raw() rawClient { return rawClient{c, (*client).jsonRequest} }

func (c rawClient) call(t testing.TB, action string, p params) response {
	t.Helper()
	return c.signed(t, c.build(c.client, t, action, p))
}

// expect checks the error code of a request, or that it is accepted.
func (c rawClient) expect(t testing.TB, code, action string, p params) {
	t.Helper()
	r := c.call(t, action, p)
	assert.Equal(t, code, r.code(t), "%s %.300s returned %.300s", action, fmt.Sprint(p), r.Body)
}

// expectRange checks both sides of both limits of a number.
func (c rawClient) expectRange(t testing.TB, action string, p params, member string, lowest, highest int) {
	t.Helper()
	for value, code := range map[int]string{lowest - 1: invalidValue, lowest: accepted, highest: accepted, highest + 1: invalidValue} {
		c.expect(t, code, action, merged(p, params{member: value}))
	}
}

// with adds the queue's URL to the members of a request.
func (q queue) with(p params) params { return merged(params{"QueueUrl": q.url}, p) }

func (c *client) request(t testing.TB, method, path, body string) *http.Request {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, c.origins[0]+path, strings.NewReader(body))
	require.NoError(t, err)
	return req
}

func (c *client) jsonText(t testing.TB, action, body string) *http.Request {
	req := c.request(t, http.MethodPost, "/", body)
	req.Header.Set("Content-Type", jsonType)
	req.Header.Set("X-Amz-Target", "AmazonSQS."+action)
	return req
}

func (c *client) form(t testing.TB, path, body string) *http.Request {
	req := c.request(t, http.MethodPost, path, body)
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded; charset=utf-8")
	return req
}

func (c *client) jsonRequest(t testing.TB, action string, p params) *http.Request {
	return c.jsonText(t, action, toJSON(t, p))
}

func (c *client) queryRequest(t testing.TB, action string, p params) *http.Request {
	form := url.Values{"Action": {action}, "Version": {"2012-11-05"}}
	addMembers(form, "", gjson.Parse(toJSON(t, p)))
	return c.form(t, "/", form.Encode())
}

func toJSON(t testing.TB, v any) string {
	t.Helper()
	text, err := json.Marshal(v)
	require.NoError(t, err)
	return string(text)
}

// addMembers translates an object of the JSON protocol to the numbered parameters of the Query protocol.
func addMembers(form url.Values, prefix string, object gjson.Result) {
	irregular := map[string]string{"Entries": form.Get("Action") + "RequestEntry", "Actions": "ActionName", "tags": "Tag"}
	for name, value := range object.Map() {
		if value.Type != gjson.JSON {
			form.Set(prefix+name, value.String())
			continue
		}
		singular, keyName, n := cmp.Or(irregular[name], strings.TrimSuffix(name, "s")), ".Name", 0
		if singular == "Tag" {
			keyName = ".Key"
		}
		for key, item := range value.ForEach {
			n++
			path := fmt.Sprintf("%s%s.%d", prefix, singular, n)
			if value.IsObject() {
				form.Set(path+keyName, key.String())
				path += ".Value"
			}
			if item.IsObject() {
				addMembers(form, path+".", item)
			} else {
				form.Set(path, item.String())
			}
		}
	}
}

func (k accessKey) credentials() aws.Credentials {
	return aws.Credentials{AccessKeyID: k.ID, SecretAccessKey: k.Secret}
}

func bodyHash(t testing.TB, req *http.Request) string {
	t.Helper()
	body, err := req.GetBody()
	require.NoError(t, err)
	text, err := io.ReadAll(body)
	require.NoError(t, err)
	return fmt.Sprintf("%x", sha256.Sum256(text))
}

func (c *client) sign(t testing.TB, req *http.Request, at time.Time) *http.Request {
	t.Helper()
	require.NoError(t, v4.NewSigner().SignHTTP(t.Context(), c.key.credentials(), req, bodyHash(t, req), "sqs", region, at))
	return req
}

// signed signs a request and sends it.
func (c *client) signed(t testing.TB, req *http.Request) response {
	t.Helper()
	return c.exchange(t, c.sign(t, req, time.Now()))
}

// exchange sends a request as it is, and checks the headers that every response has.
func (c *client) exchange(t testing.TB, req *http.Request) response {
	t.Helper()
	res, err := c.Options().HTTPClient.Do(req)
	require.NoError(t, err)
	defer func() { _ = res.Body.Close() }()
	body, err := io.ReadAll(res.Body)
	require.NoError(t, err)
	require.NotEmpty(t, res.Header.Get("X-Amzn-Requestid"))
	if req.Header.Get("Content-Type") == jsonType {
		require.Equal(t, jsonType, res.Header.Get("Content-Type"))
	} else {
		require.Regexp(t, "^text/xml", res.Header.Get("Content-Type"))
	}
	return response{harness.Response{Status: res.StatusCode, Header: res.Header, Body: body}}
}

type response struct{ harness.Response }

// into decodes the result of a successful request in either protocol.
func (r response) into(t testing.TB, result any) {
	t.Helper()
	require.Equal(t, http.StatusOK, r.Status, r)
	if r.Header.Get("Content-Type") == jsonType {
		require.NoError(t, json.Unmarshal(r.Body, result))
		return
	}
	require.NoError(t, xml.Unmarshal(r.Body, &struct {
		Result           any `xml:",any"`
		ResponseMetadata struct{}
	}{Result: result}))
}

// code returns the error code, after checking that the status and the rest of the error agree with it.
func (r response) code(t testing.TB) string {
	t.Helper()
	if r.Status == http.StatusOK {
		return accepted
	}
	var e struct {
		XMLName   xml.Name `xml:"ErrorResponse"`
		Error     struct{ Type, Code, Message string }
		RequestID string `xml:"RequestId"`
	}
	if r.Header.Get("Content-Type") == jsonType {
		e.Error.Code, e.Error.Type, _ = strings.Cut(r.Header.Get("X-Amzn-Query-Error"), ";")
		e.Error.Message = gjson.GetBytes(r.Body, "message").Str
		assert.Equal(t, "com.amazonaws.sqs#"+typeOfCode(e.Error.Code), gjson.GetBytes(r.Body, "__type").Str)
	} else {
		require.NoError(t, xml.Unmarshal(r.Body, &e), r)
		assert.Equal(t, r.Header.Get("X-Amzn-Requestid"), e.RequestID)
	}
	assert.Equal(t, "Sender", e.Error.Type, r)
	assert.NotEmpty(t, e.Error.Message, r)
	assert.Equal(t, statusOfCode(e.Error.Code), r.Status, r)
	return e.Error.Code
}

func typeOfCode(code string) string {
	irregular := map[string]string{
		noSuchQueue: "QueueDoesNotExist", "QueueAlreadyExists": "QueueNameExists", "MalformedInput": "SerializationException",
		invalidValue: "InvalidParameterValueException", missingParameter: "MissingRequiredParameterException",
	}
	return cmp.Or(irregular[code], strings.TrimPrefix(code, codePrefix))
}

func statusOfCode(code string) int {
	switch code {
	case "ReceiptHandleIsInvalid", "ResourceNotFoundException", "InvalidAddress", "MalformedQueryString":
		return http.StatusNotFound
	case "OverLimit", "MissingAuthenticationToken", "InvalidClientTokenId", "SignatureDoesNotMatch", "AccessDenied":
		return http.StatusForbidden
	}
	return http.StatusBadRequest
}
