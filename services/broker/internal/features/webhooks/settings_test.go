package webhooks

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/wire"
)

// storedForm returns what the first PUT of a webhook would store. members is JSON without the braces.
func storedForm(members string) (string, error) {
	if !strings.Contains(members, `"url"`) {
		members += `,"url":"http://localhost/"`
	}
	if !strings.Contains(members, `"secret"`) {
		members += "," + secretMember(32)
	}
	r, _, err := ReadPutRequest([]byte("{" + members + "}"))
	if err != nil {
		return "", err
	}
	write, _, err := r.merge(nil, nil)
	return string(write.Settings) + string(write.Secrets), err
}

func secretMember(size int) string { return `"secret":"` + formatSecret(make([]byte, size)) + `"` }

func TestEverySettingHasBounds(t *testing.T) {
	t.Parallel()
	numbered := func(format string, n int) string {
		parts := make([]string, n)
		for i := range parts {
			parts[i] = fmt.Sprintf(format, i)
		}
		return strings.Join(parts, ",")
	}
	text := func(n int) string { return strings.Repeat("x", n) }
	for _, c := range []struct{ format, inside, outside, allowed string }{
		{`"timeoutMs":%s`, "1", "0", "from 1 to 900000"},
		{`"timeoutMs":%s`, "900000", "900001", "from 1 to 900000"},
		{`"concurrency":%s`, "1", "0", "from 1 to 1000"},
		{`"concurrency":%s`, "1000", "1001", "from 1 to 1000"},
		{`"ratePerSecond":%s`, "0.0001", "0.00009", "from 0.0001 to 1000000"},
		{`"ratePerSecond":%s`, "1e6", "1000000.1", "from 0.0001 to 1000000"},
		{`"retryLimit":%s`, "0", "-1", "from 0 to 2147483647"},
		{`"retryLimit":%s`, "2147483647", "2147483648", "from 0 to 2147483647"},
		{`"retryDelay":%s`, "0", "-1", "from 0 to 604800000"},
		{`"retryDelay":%s`, "604800000", "604800001", "from 0 to 604800000"},
		{`"retryMaxDelay":%s`, "0", "-1", "from 0 to 604800000"},
		{`"retryMaxDelay":%s`, "604800000", "604800001", "from 0 to 604800000"},
		{`"retryBackoff":%s`, "1", "0.99", "from 1 to 1000"},
		{`"retryBackoff":%s`, "1000", "1000.1", "from 1 to 1000"},
		{`%s`, secretMember(24), secretMember(23), "24 to 64"},
		{`%s`, secretMember(64), secretMember(65), "24 to 64"},
		{`"url":"http://localhost:%s"`, "1", "0", "from 1 to 65535"},
		{`"url":"http://localhost:%s"`, "65535", "65536", "from 1 to 65535"},
		{`"url":"http://localhost/%s"`, text(4096 - 17), text(4097 - 17), "4096 bytes"},
		{`"headers":{%s}`, numbered(`"h%d":"v"`, 32), numbered(`"h%d":"v"`, 33), "at most 32"},
		{`"headers":{"h":"%s"}`, text(16383), text(16384), "16384 bytes"},
		{`"filter":{%s}`, numbered(`"h%d":["v"]`, 64), numbered(`"h%d":["v"]`, 65), "64 names"},
		{`"filter":{"h":[%s]}`, `""`, "", "1 to 1000"},
		{`"filter":{"h":[%s]}`, numbered(`"%d"`, 1000), numbered(`"%d"`, 1001), "1 to 1000"},
		{`"filter":{"h":["%s"]}`, text(16383), text(16384), "16384 bytes"},
		{`"filter":{%s}`, strings.Repeat(" ", 131070), strings.Repeat(" ", 131071), "131072 bytes"},
	} {
		_, err := storedForm(fmt.Sprintf(c.format, c.inside))
		require.NoError(t, err, c.format)
		_, err = storedForm(fmt.Sprintf(c.format, c.outside))
		require.ErrorContains(t, err, c.allowed, c.format)
	}
}

func TestBadSettingsAreExplainedWithoutQuotingCredentials(t *testing.T) {
	t.Parallel()
	for members, want := range map[string]string{
		`"url":null`:                                      "url: is required",
		`"url":["http://localhost/?hidden"]`:              "a string",
		`"url":"localhost/?hidden"`:                       "http or https",
		`"url":"ftp://localhost/?hidden"`:                 "http or https",
		`"url":"http://:80/?hidden"`:                      "with a host",
		`"url":"http://localhost/%zz?hidden"`:             "%25",
		`"url":"http://me:hidden@localhost/"`:             "user information",
		`"url":"http://localhost/?a hidden"`:              "percent-encoded",
		`"url":"http://localhost/?\u0000hidden"`:          "percent-encoded",
		`"url":"http://localhost/?a#hidden"`:              "%23",
		`"secret":""`:                                     "is empty",
		`"secret":"whsec_hidden!"`:                        "base64",
		`"secret":"hiddenhiddenhiddenhiddenhiddenhidden"`: "whsec_",
		`"secret":["hidden"]`:                             "a string",
		`"headers":"Authorization: hidden"`:               "an object of strings",
		`"headers":["Authorization: hidden"]`:             "letters, digits",
		`"headers":{"":"hidden"}`:                         "letters, digits",
		`"headers":{"A":["hidden"]}`:                      "an object of strings",
		`"headers":{"A":"hidden\r\nB: 1"}`:                "line breaks",
		`"headers":{"A":"hidden","A":"hidden"}`:           "twice",
		`"headers":{"A":"hidden","a":"hidden"}`:           "twice",
		`"headers":{"A":null}`:                            "no stored value",
		`"headers":{"HOST":"hidden"}`:                     "set by Queen or HTTP",
		`"headers":{"Transfer-Encoding":"hidden"}`:        "set by Queen or HTTP",
		`"headers":{"Webhook-Signature":"hidden"}`:        "set by Queen or HTTP",
		`"headers":{"queen-offset":"hidden"}`:             "set by Queen or HTTP",
		`"filters":{"type":["a"]}`:                        `did you mean "filter"`,
		`"headerFilter":{"type":["a"]}`:                   "the known ones are url,",
		`"filter":["type"]`:                               "list of accepted strings",
		`"filter":{"type":[1]}`:                           "list of accepted strings",
		`"filter":{"type":null}`:                          "list of accepted strings",
		`"filter":{"type":["a"],"type":["b"]}`:            "twice",
		`"filter":{"type":["\u0000"]}`:                    "NUL",
		`"timeout":5`:                                     `did you mean "timeoutMs"`,
		`"concurrency":1.5`:                               "whole number",
		`"ratePerSecond":"NaN"`:                           "a number from",
		`"subscriptionMode":"nwe"`:                        "new, all",
		`"onExhausted":"drop"`:                            "halt, dlq",
	} {
		_, err := storedForm(members)
		require.ErrorAs(t, err, new(*wire.Error), members)
		require.ErrorContains(t, err, want, members)
		require.NotContains(t, err.Error(), "hidden")
	}
}

func TestVariantsOfASettingAreStoredAlike(t *testing.T) {
	t.Parallel()
	for variant, usual := range map[string]string{
		`"timeout_ms":"500","Rate-Per-Second":"0.5"`:        `"timeoutMs":500,"ratePerSecond":0.5`,
		`"subscriptionMode":"Earliest","onExhausted":"DLQ"`: `"subscriptionMode":"all","onExhausted":"dlq"`,
		`"filter":{"type":"a"},"headers":{"A":" b "}`:       `"filter":{"type":["a"]},"headers":{"A":"b"}`,
		`"filter":{},"headers":[],"concurrency":null`:       `"concurrency":16`,
		`"url":" http://localhost/\n"`:                      `"url":"http://localhost/"`,
		strings.Replace(secretMember(32), "=", `\n`, 1):     secretMember(32),
	} {
		want, err := storedForm(usual)
		require.NoError(t, err)
		got, err := storedForm(variant)
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
}

func TestTestDeliveriesAreLimitedForTheWholeBroker(t *testing.T) {
	t.Parallel()
	var slots testSlots
	var last uuid.UUID
	for range 64 {
		last = uuid.New()
		require.True(t, slots.acquire(last))
	}
	require.False(t, slots.acquire(uuid.New()))
	slots.release(last)
	require.True(t, slots.acquire(uuid.New()))
}
