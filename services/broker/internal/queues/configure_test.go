package queues_test

import (
	"encoding/json"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/queues"
	"github.com/queenmq/queen/services/internal/wire"
)

func TestConfigureFoldsLabelsAndOptions(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		body, options string
		merge         bool
	}{
		"nothing":              {`{"queue":"q"}`, `{}`, false},
		"options":              {`{"queue":"q","options":{"leaseTime":5}}`, `{"leaseTime":5}`, false},
		"top level":            {`{"queue":"q","leaseTime":5,"deadLetterQueue":false}`, `{"leaseTime":5,"deadLetterQueue":false}`, false},
		"labels on top":        {`{"queue":"q","namespace":"n","task":"t","options":{}}`, `{"namespace":"n","task":"t"}`, false},
		"null labels":          {`{"queue":"q","namespace":null,"task":"","options":{"maxSize":1}}`, `{"maxSize":1}`, false},
		"null is kept":         {`{"queue":"q","options":{"leaseTime":null}}`, `{"leaseTime":null}`, false},
		"null options":         {`{"queue":"q","options":null}`, `{}`, false},
		"merge":                {`{"queue":"q","mode":"merge"}`, `{}`, true},
		"replace":              {`{"queue":"q","mode":"replace"}`, `{}`, false},
		"escaped mode":         {`{"queue":"q","mode":"mer\u0067e"}`, `{}`, true},
		"null on top":          {`{"queue":"q","leaseTime":null,"namespace":null}`, `{"leaseTime":null,"namespace":null}`, false},
		"one label on top":     {`{"task":"t","options":{"namespace":"m"},"queue":"q"}`, `{"namespace":"m","task":"t"}`, false},
		"escaped label":        {`{"queue":"q","namespace":"a\"\u0062"}`, `{"namespace":"a\"b"}`, false},
		"null mode":            {`{"queue":"q","mode":null}`, `{}`, false},
		"empty queue is legal": {`{"queue":""}`, `{}`, false},
		"bounds":               {`{"queue":"q","options":{"maxSize":2147483647,"priority":-2147483648}}`, `{"maxSize":2147483647,"priority":-2147483648}`, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			req, _, err := queues.ReadConfigure([]byte(tc.body))
			require.NoError(t, err)
			require.JSONEq(t, tc.options, string(req.Options))
			require.Equal(t, tc.merge, req.Merge)
		})
	}
}

func TestBadConfigurationsAreRejected(t *testing.T) {
	t.Parallel()
	for _, body := range []string{
		``, `[]`, `{}`, `{"queue":null}`, `{"queue":5}`, `{"queue":"a\u0000"}`, `{"queue":"` + strings.Repeat("q", 256) + `"}`,
		`{"queue":"q","mode":"merged"}`, `{"queue":"q","mode":""}`, `{"queue":"q","mode":true}`, `{"queue":"q","mode":1}`,
		`{"queue":"q","options":[]}`, `{"queue":"q","options":"x"}`, `{"queue":"q","options":{"leaseTime":"five"}}`,
		`{"queue":"q","options":{"leaseTime":5.5}}`, `{"queue":"q","options":{"leaseTime":2147483648}}`, `{"queue":"q","options":{"leaseTime":1e3}}`,
		`{"queue":"q","options":{"leaseTime":true}}`, `{"queue":"q","options":{"deadLetterQueue":1}}`, `{"queue":"q","options":{"encryptionEnabled":"on"}}`,
		`{"queue":"q","options":{"namespace":5}}`, `{"queue":"q","namespace":5}`, `{"queue":"q","options":{"leaseTime":1,"leaseTime":2}}`,
		`{"queue":"q","queue":"r"}`, `{"queue":"q","options":{"task":"\ud800"}}`,
	} {
		_, _, err := queues.ReadConfigure([]byte(body))
		require.ErrorAs(t, err, new(*wire.Error), body)
	}
	_, _, err := queues.ReadConfigure([]byte(`{"queue":"q","mode":"x"}`))
	require.EqualError(t, err, `mode must be "merge" or "replace", got "x"`)
}

func TestErrorsOfAConfigurationDoNotEchoIt(t *testing.T) {
	t.Parallel()
	long := func(part string) string { return strings.Repeat(part, 1000) }
	for _, body := range []string{
		`{"queue":"q","mode":"` + long("é") + `"}`, `{"queue":"q","options":{"ttl":` + long("9") + `}}`, `{"queue":"q","mode":[` + long("[],") + `[]]}`,
	} {
		_, _, err := queues.ReadConfigure([]byte(body))
		require.ErrorAs(t, err, new(*wire.Error), body)
		require.Less(t, len(err.Error()), 200)
		require.True(t, utf8.ValidString(err.Error()))
	}
}

func FuzzParseConfigure(f *testing.F) {
	f.Add([]byte(`{"queue":"q","namespace":"n","options":{"leaseTime":1}}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		req, _, err := queues.ReadConfigure(body)
		if err != nil {
			require.ErrorAs(t, err, new(*wire.Error), string(body))
			return
		}
		require.True(t, json.Valid(req.Options))
	})
}
