package system

import (
	"context"
	"encoding/base64"
	"fmt"
	"math/rand/v2"

	"github.com/queenmq/queen/services/tests/compare/internal/workload"
)

// startKeys creates Load.Stored counters, and makes one random key operation for each payload.
func startKeys(ctx context.Context, q *queenClient) (workload.Queue, error) {
	const seed = `INSERT INTO queen.kv (namespace, key, value, version)
		SELECT 'compare', 'counter-' || i, '0', nextval('queen.kv_version_seq') FROM generate_series(0, $1::int - 1) AS i`
	keys := q.load.Stored
	if _, err := q.db.Exec(ctx, seed, keys); err != nil {
		return nil, fmt.Errorf("create the keys: %w", err)
	}
	return q.producing(func(ctx context.Context, _, _ int, payloads [][]byte) error {
		// The keys are evenly spaced, because a request may write each key only once.
		first, n := rand.N(keys), len(payloads)
		res, err := q.post(ctx, "/api/v1/kv", `{"operations":[%s]}`, joined(n, func(i int) string { return keyOperation((first + i*keys/n) % keys) }))
		if err != nil {
			return err
		}
		confirmed := 0
		for _, r := range res.Get("results").Array() {
			if r.Get("applied").Bool() || r.Get("found").Bool() || r.Get("reason").Str == "exists" {
				confirmed++
			}
		}
		return expectCount(confirmed, n)
	}), q.vacuum(ctx)
}

func keyOperation(key int) string {
	switch percentile := rand.N(100); {
	case percentile < 30:
		return fmt.Sprintf(`{"op":"get","ns":"compare","key":"counter-%d"}`, key)
	case percentile < 90:
		return fmt.Sprintf(`{"op":"incr","ns":"compare","key":"counter-%d","delta":1,"forever":true}`, key)
	}
	return fmt.Sprintf(`{"op":"putIfAbsent","ns":"compare","key":"once-%d","value":true,"forever":true}`, key)
}

// startTimers schedules each message as a timer that is due at once.
func startTimers(_ context.Context, q *queenClient) (workload.Queue, error) {
	return q.producing(func(ctx context.Context, _, partition int, payloads [][]byte) error {
		res, err := q.post(ctx, "/api/v1/timers", `{"operations":[%s]}`, joined(len(payloads), func(i int) string {
			return fmt.Sprintf(`{"op":"schedule","delayMs":0,"queue":%q,"partition":%q,"payload":%q,"timerKey":"%d","txn":"%[4]d"}`,
				queueName, partitionName(partition), base64.StdEncoding.EncodeToString(payloads[i]), q.messages.Add(1))
		}))
		if err != nil {
			return err
		}
		return expectAll([]byte(res.Get("results").Raw), "ok", "true", len(payloads))
	}), nil
}
