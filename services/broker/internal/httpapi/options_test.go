package httpapi_test

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/pkg/pgtest"
	"github.com/queenmq/queen/pkg/wire"
)

var update = flag.Bool("update", false, "regenerate the queue options in openapi.yaml")

// sqlOption is a row of queen.queue_option_list_v1.
type sqlOption struct {
	Type, Default string
	Min, Max      *int64 // the range that the procedure clamps a value to
}

// TestQueueOptionsAgree checks that wire.QueueOptions and the SQL declare the same options, and
// that openapi.yaml holds the schemas generated from them. With -update it writes those schemas.
func TestQueueOptionsAgree(t *testing.T) {
	t.Parallel()
	var inSQL map[string]sqlOption
	conn, err := pgtest.New(t).Session(t.Context())
	require.NoError(t, err)
	defer func() { _ = conn.Close(t.Context()) }()
	require.NoError(t, conn.QueryRow(t.Context(), `SELECT jsonb_object_agg(r_key, jsonb_build_object(
		'type', r_type, 'default', r_default::TEXT, 'min', r_clamp_min, 'max', r_clamp_max)) FROM queen.queue_option_list_v1()`).Scan(&inSQL))
	require.Len(t, inSQL, len(wire.QueueOptions()), "the SQL and pkg/wire/options.go differ in their number of options")

	var request, response string
	var required []string
	for _, o := range wire.QueueOptions() {
		s := inSQL[o.Name]
		require.EqualValues(t, o.Type, s.Type, "type of %s in the SQL", o.Name)
		kind, constraints, clamp := s.Type, "", ""
		if s.Min != nil {
			clamp = fmt.Sprintf(", minimum: %d", *s.Min)
		}
		switch {
		case o.Type == wire.OptionLabel:
			kind, constraints = "string", ", maxLength: 255"
		case o.Type == wire.OptionFactor:
			kind, clamp = "number", ", minimum: 1"
			constraints = clamp + ", maximum: 2147483647"
		case o.Type.Words() != nil:
			words := strings.Join(o.Type.Words(), ", ")
			kind, clamp, constraints = "string", ", enum: ["+words+"]", ", enum: ["+words+", null]"
		case s.Max != nil:
			clamp += fmt.Sprintf(", maximum: %d", *s.Max)
			constraints = ", format: int32" + clamp
		case o.Type == wire.OptionInteger:
			constraints = ", format: int32"
		}
		request += fmt.Sprintf("        %s: {type: [%s, \"null\"]%s, default: %s, description: %q}\n", o.Name, kind, constraints, s.Default, o.Doc)
		if o.Type != wire.OptionLabel {
			response += fmt.Sprintf("        %s: {type: %s%s}\n", o.Name, kind, clamp)
			if o.Name != "maxSizeActive" { // present only when false
				required = append(required, o.Name)
			}
		}
	}
	generated := "      properties:\n" + request +
		"    QueueOptions:\n      type: object\n      required: [" + strings.Join(required, ", ") + "]\n      properties:\n" + response

	text := descriptionText(t)
	at := regexp.MustCompile(`(?s)# Generated [^\n]*\n(.*?) *# End of generated`).FindStringSubmatchIndex(text)
	require.NotNil(t, at)
	if *update {
		require.NoError(t, os.WriteFile("openapi.yaml", []byte(text[:at[2]]+generated+text[at[3]:]), 0o600))
		return
	}
	require.Equal(t, generated, text[at[2]:at[3]], "run this test with -update")
}
