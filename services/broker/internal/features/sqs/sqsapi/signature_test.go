package sqsapi

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/entry"
)

const (
	tenant     = "11111111-2222-4333-8444-555555555555"
	mismatch   = "403 SignatureDoesNotMatch"
	incomplete = "400 IncompleteSignature"
)

var credentials = aws.Credentials{AccessKeyID: "app", SecretAccessKey: "hidden"}

func setupWithKey(t testing.TB) *fixture {
	t.Helper()
	path := keysFile(t, `[{"accessKeyId":"app","secretAccessKey":"hidden","role":"read-write","tenant":"`+tenant+`"},
		{"accessKeyId":"root","secretAccessKey":"other","role":"admin"}]`)
	return setup(t, func(_ *Config, deps *Deps) {
		var err error
		deps.Keys, err = LoadKeys(path, true, deps.Log)
		require.NoError(t, err)
	})
}

func (f *fixture) signedAt(r *http.Request, at time.Time, service, region string) *http.Request {
	body, err := io.ReadAll(r.Body)
	require.NoError(f.t, err)
	r.Body = io.NopCloser(bytes.NewReader(body))
	require.NoError(f.t, v4.NewSigner().SignHTTP(r.Context(), credentials, r, fmt.Sprintf("%x", sha256.Sum256(body)), service, region, at))
	return r
}

func (f *fixture) signed(r *http.Request) *http.Request {
	return f.signedAt(r, time.Now(), "sqs", "us-east-1")
}

func (f *fixture) presigned(target string, at time.Time) *http.Request {
	address, _, err := v4.NewSigner().PresignHTTP(f.t.Context(), credentials, getRequest(target), fmt.Sprintf("%x", sha256.Sum256(nil)), "sqs", "eu-west-1", at)
	require.NoError(f.t, err)
	return httptest.NewRequest(http.MethodGet, address, nil)
}

func TestTheKeyIsTheCallerAndIsAudited(t *testing.T) {
	t.Parallel()
	f := setupWithKey(t)
	f.engine.during = func(_ context.Context, call *entry.Call) error {
		require.Equal(t, entry.Caller{Subject: "app", Roles: entry.ReadWrite, Tenant: uuid.MustParse(tenant)}, *call.Caller)
		return call.Enter(entry.Purge)
	}
	r := jsonRequest("PurgeQueue", `{"QueueUrl":"orders"}`)
	r.Header.Set("X-Queen-Tenant", tenant)
	require.Equal(t, "403 AccessDenied", f.do(f.signed(r)).outcome())
	require.Regexp(t, "audit.*app.*read-write.*"+tenant+".*PurgeQueue.*403", f.logged.String())
}

func TestAHeaderCannotNameAnotherTenantThanTheKey(t *testing.T) {
	t.Parallel()
	f := setupWithKey(t)
	for header, want := range map[string]string{tenant: "200", uuid.NewString(): "403 AccessDenied", "": "403 AccessDenied"} {
		r := jsonRequest("PurgeQueue", `{"QueueUrl":"orders"}`)
		r.Header.Set("X-Queen-Tenant", header)
		require.Contains(t, f.do(f.signed(r)).outcome(), want, header)
	}
}

func TestAChangedRequestIsRejected(t *testing.T) {
	t.Parallel()
	f := setupWithKey(t)
	edit := func(from, to string) func(*http.Request) {
		return func(r *http.Request) {
			r.Header.Set("Authorization", strings.Replace(r.Header.Get("Authorization"), from, to, 1))
		}
	}
	for name, tc := range map[string]struct {
		outcome string
		change  func(*http.Request)
	}{
		"unsigned header": {"200", func(r *http.Request) { r.Header.Set("Via", "proxy") }},
		"no blank":        {"200", edit(", ", ",")},
		"body":            {mismatch, func(r *http.Request) { r.Body = io.NopCloser(strings.NewReader(`{"QueueUrl":"x"}`)) }},
		"action":          {mismatch, func(r *http.Request) { r.Header.Set("X-Amz-Target", "AmazonSQS.DeleteQueue") }},
		"signed header":   {mismatch, func(r *http.Request) { r.Header.Set("X-Note", "other") }},
		"host":            {mismatch, func(r *http.Request) { r.Host = "localhost" }},
		"path":            {mismatch, func(r *http.Request) { r.URL.Path = "/x" }},
		"query":           {mismatch, func(r *http.Request) { r.URL.RawQuery = "a=b;c" }},
		"method":          {mismatch, func(r *http.Request) { r.Method = http.MethodGet }},
		"another key":     {mismatch, edit("app/", "root/")},
		"unknown key":     {"403 InvalidClientTokenId", edit("app/", "nobody/")},
		"no signature":    {"403 MissingAuthenticationToken", func(r *http.Request) { r.Header.Del("Authorization") }},
		"no date":         {incomplete, func(r *http.Request) { r.Header.Del("X-Amz-Date") }},
		"algorithm":       {incomplete, edit("AWS4-HMAC-SHA256", "Bearer")},
		"only a key":      {incomplete, func(r *http.Request) { r.Header.Set("Authorization", "AWS4-HMAC-SHA256 Credential=app") }},
		"short scope":     {incomplete, edit("/us-east-1", "")},
		"unsigned host":   {incomplete, edit("host;", "")},
		"unsigned action": {incomplete, edit(";x-amz-target", "")},
		"repeated header": {incomplete, edit("host;", "host;Host;")},
	} {
		const body = `{"QueueUrl":"q"}`
		r := jsonRequest("PurgeQueue", body)
		r.Header.Set("X-Amz-Content-Sha256", fmt.Sprintf("%x", sha256.Sum256([]byte(body)))) // which must not stand in for the body
		r.Header["X-Note"] = []string{"several   blanks", "repeated"}
		tc.change(f.signed(r))
		require.Equal(t, tc.outcome, f.do(r).outcome(), name)
		require.Equal(t, tc.outcome == "200", f.engine.called != nil, name)
	}
	require.Equal(t, mismatch, f.do(f.signedAt(jsonRequest("ListQueues", "{}"), time.Now(), "s3", "us-east-1")).outcome())
}

func TestSignaturesExpire(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := setupWithKey(t)
		ago := func(seconds int) time.Time { return time.Now().Add(-time.Duration(seconds) * time.Second) }
		for age, want := range map[int]string{-901: mismatch, -900: "200", 900: "200", 901: mismatch} {
			require.Equal(t, want, f.do(f.signedAt(getRequest("/?Action=ListQueues&X-Amz-Expires=9999"), ago(age), "sqs", "elsewhere")).outcome(), age)
			require.Equal(t, want, f.do(f.presigned("/?Action=ListQueues", ago(age))).outcome(), age)
		}
		for _, tc := range []struct {
			expires, age int
			want         string
		}{{0, 0, incomplete}, {1, 1, "200"}, {1, 2, mismatch}, {604800, 604800, "200"}, {604801, 0, incomplete}} {
			require.Equal(t, tc.want, f.do(f.presigned(fmt.Sprint("/?Action=ListQueues&X-Amz-Expires=", tc.expires), ago(tc.age))).outcome(), tc)
		}
	})
}

func TestACallOfSNSIsToldSo(t *testing.T) {
	t.Parallel()
	for _, f := range []*fixture{setupWithKey(t), setup(t)} {
		for _, service := range []string{"sqs", "sns"} {
			for _, body := range []string{"Action=Publish&Message=m", "Action=ListTopics", "Action=AddPermission&Version=2010-03-31"} {
				res := f.do(f.signedAt(formRequest("/", body), time.Now(), service, "us-east-1"))
				require.Equal(t, "400 InvalidAction", res.outcome(), body)
				require.Contains(t, res.body, "Amazon SNS")
			}
		}
	}
}

func FuzzSignaturesOfTheSDKAreAccepted(f *testing.F) {
	f.Add("000000000000/q", "", "plain")
	f.Add("a b//é%2F+~*", ".1", "a b+c/~*;=&é")
	api := setupWithKey(f)
	f.Fuzz(func(t *testing.T, path, name, value string) {
		api.t = t
		target := (&url.URL{Path: "/" + path, RawQuery: url.Values{"Action": {"ListQueues"}, "p": {""}, "p" + name: {value}}.Encode()}).RequestURI()
		r := formRequest(target, "q="+url.QueryEscape(value))
		r.Header["X-Repeated"] = []string{"b   c", "a"}
		require.Equal(t, "200", api.do(api.signed(r)).outcome())

		r = api.presigned(target, time.Now())
		require.Equal(t, "200", api.do(r).outcome())
		r.URL.RawQuery += "&QueueNamePrefix=a"
		require.Equal(t, mismatch, api.do(r).outcome())
	})
}
