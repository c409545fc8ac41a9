package timers

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/sweeper/internal/sharding"
)

func TestTimersKeepTheirOrderThroughAnOutage(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]func(b *bubble){
		"a fire and its release fail": func(b *bubble) {
			b.db.inject = func(call string, n int) error {
				if call == callFire && n == 1 || call == callFail {
					return errGone
				}
				return nil
			}
		},
		"the response to a claim is lost": func(b *bubble) {
			b.db.after = func(call string) error {
				if call == callClaim && b.db.counts[call] == 1 {
					return errGone
				}
				return nil
			}
		},
		"the database changes during a fire": func(b *bubble) {
			b.db.inject = func(call string, n int) error {
				if call == callFire && n == 1 {
					b.s.DatabaseChanged()
					return errDeadlock
				}
				return nil
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg := defaults()
			cfg.ClaimBatch = 4
			inBubble(t, cfg, func(b *bubble) {
				b.db.cost[callFire] = ms // the next batch is claimed before the first fire fails
				b.db.add(100, 0)
				fault(b)
				b.start()
				b.advance(cfg.Lease / 2)
				require.Zero(b, b.db.left())
				require.IsIncreasing(b, b.db.fired)
			})
		})
	}
}

func TestResumedTimersAreClaimedByTheirDueTime(t *testing.T) {
	t.Parallel()
	s := setup(t)
	s.Exec(`INSERT INTO queen.log_timers (queue, timer_key, "partition", txn, message_id, payload, deliver_at, claimed_until, claim_token, attempts)
		SELECT 'q', key, attempts, key, gen_random_uuid(), '1', now() - ago * interval '1 hour', now() + until::interval, token, attempts
		FROM (VALUES ('failing', 5, '1 hour', NULL, 1), ('leased', 4, '1 hour', gen_random_uuid(), 0), ('released', 3, '1 hour', NULL, 0),
			('expired', 2, '-1 minute', gen_random_uuid(), 0), ('waiting', 1, NULL, NULL, 0)) AS t (key, ago, until, token, attempts)`)
	require.NoError(t, s.calls.TimersResume(t.Context(), time.Hour))

	claimed, err := s.calls.TimersClaim(t.Context(), TimerClaim{Shards: sharding.From(0), Lease: time.Hour, Rows: 100})
	require.NoError(t, err)
	var keys []string
	for _, timer := range claimed {
		keys = append(keys, timer.Key)
	}
	require.Equal(t, []string{"leased", "released", "expired", "waiting"}, keys)
}
