package procedures_test

import (
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/store"
)

func TestNoPopClaimsAHeldPartition(t *testing.T) {
	t.Parallel()
	const pause = `UPDATE queen.queues SET has_pauses = TRUE;
		INSERT INTO queen.log_pauses (queue_id, consumer_group, partition_name, paused_until) SELECT id, 'g', `
	b := setupPop(t)
	pid := b.lay("q", "p", laid{0, 2, hour, nil})
	b.registered("q", "g")
	for _, tt := range []struct {
		name, hold string
		ends       bool
	}{
		{"waiting", `UPDATE queen.log_consumers SET retry_at = now() + interval '1 hour'`, true},
		{"halted", `UPDATE queen.log_consumers SET halted_offset = 0`, false},
		{"group paused", pause + `NULL, 'infinity' FROM queen.queues`, false},
		{"partition paused", pause + `'p', now() + interval '1 hour' FROM queen.queues`, true},
	} {
		b.start(pid, "g", -1)
		b.Exec(tt.hold)
		for _, autoAck := range []bool{false, true} {
			p := popArgs("g", 10)
			p.AutoAck = autoAck
			require.Empty(t, b.wildcard("q", p), tt.name)
			require.Empty(t, b.discover("", "", p), tt.name)
			r := b.must(b.store.PopSpecific(t.Context(), "q", "p", p))
			require.Empty(t, r.Claimed, tt.name)
			require.False(t, r.Miss.Contended, tt.name)
			require.Equal(t, tt.ends, r.Miss.Due > time.Minute, tt.name)
			state := b.list("q", []string{"p"}, p).States[0]
			require.Equal(t, store.StateHeld, state.State, tt.name)
			require.Equal(t, tt.ends, state.Delayed > time.Minute, tt.name)
		}
		require.Len(t, b.specific("q", "p", popArgs(tt.name, 10)), 1, "other groups are not held")
		b.Exec(`DELETE FROM queen.log_pauses`)
		b.Exec(`SELECT queen.log_release_holds_v1($1, 'g')`, []uuid.UUID{pid})
		require.Equal(t, []span{{"p", 0, 1}}, b.specific("q", "p", popArgs("g", 10)), tt.name)
		b.Exec(`DELETE FROM queen.log_consumers`)
	}

	b.start(pid, "g", -1)
	b.Exec(`UPDATE queen.log_consumers SET retry_at = now()`)
	require.Len(t, b.specific("q", "p", popArgs("g", 10)), 1)
	require.Zero(t, b.Count(`SELECT count(retry_at) FROM queen.log_consumers`), "the claim ends the wait")
}
