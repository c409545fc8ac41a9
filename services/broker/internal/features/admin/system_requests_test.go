package admin_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/features/admin"
	"github.com/queenmq/queen/services/internal/wire"
)

func TestChangesOfSwitches(t *testing.T) {
	t.Parallel()
	on, off := true, false
	for body, want := range map[string]admin.SwitchChange{
		`{"timers_fire":"False"}`:  {TimersFire: &off},
		`{"kv":true}`:              {KV: &on},
		`{"timersSchedule":false}`: {TimersSchedule: &off},
		`{"timersFire":false} `:    {TimersFire: &off},
		`{"kv":false,"timersSchedule":true,"timersFire":true}`: {KV: &off, TimersSchedule: &on, TimersFire: &on},
	} {
		got, _, err := admin.ReadSwitchChange([]byte(body))
		require.NoError(t, err, body)
		require.Equal(t, want, got, body)
	}
	for body, text := range map[string]string{
		`{}`: "none of kv, timersSchedule and timersFire is given", `{"kv":1}`: "kv: a boolean is allowed here, got a number",
		`{"kv":null}`: "got null", `{"kv":true,"kv":true}`: "given twice", `{"kv":true}}`: "bytes follow", `[]`: "an object is allowed", ``: "empty",
	} {
		_, _, err := admin.ReadSwitchChange([]byte(body))
		require.ErrorContains(t, err, text, body)
	}
}

func TestParseNotify(t *testing.T) {
	t.Parallel()
	for body, want := range map[string]admin.Notify{
		`{"queue":"q"}`:                                {Queue: "q"},
		`{"queue":"q","partition":"p"}`:                {Queue: "q", Partition: "p"},
		`{"partition":null,"queue":"a/b"}`:             {Queue: "a/b"},
		`{"queue":"` + strings.Repeat("q", 255) + `"}`: {Queue: strings.Repeat("q", 255)},
		`{"queue":"q","partition":""}`:                 {Queue: "q"},
	} {
		got, _, err := admin.ReadNotify([]byte(body))
		require.NoError(t, err, body)
		require.Equal(t, want, got, body)
	}
	for _, body := range []string{
		``, `[]`, `{}`, `{"queue":""}`, `{"queue":null}`, `{"queue":1}`, `{"queue":"q","queue":"r"}`, `{"queue":"q"`,
		`{"queue":"q\u0000"}`, `{"queue":"` + strings.Repeat("q", 256) + `"}`, `{"queue":"q","partition":true}`,
	} {
		_, _, err := admin.ReadNotify([]byte(body))
		var we *wire.Error
		require.ErrorAs(t, err, &we, body)
	}
}
