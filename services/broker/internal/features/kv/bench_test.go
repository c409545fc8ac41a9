package kv_test

import (
	"context"
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/brokertest"
	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/broker/internal/features/kv"
	"github.com/queenmq/queen/services/internal/testing/pgtest"
)

// BenchmarkCall compares a call through the service with a direct call of the store.
func BenchmarkCall(b *testing.B) {
	st := kv.Database{DB: pgtest.New(b)}
	s := newService(b, config.KV{}, st, noQuotas{})
	for name, op := range map[string]string{
		"get":  aGet,
		"incr": `{"op":"incr","ns":"n","key":"c","delta":1,"forever":true}`,
	} {
		ops := json.RawMessage("[" + op + "]")
		for path, call := range map[string]func(context.Context) error{
			"store": func(ctx context.Context) error {
				_, err := st.KVApply(ctx, tenant, ops)
				return err
			},
			"service": func(ctx context.Context) error {
				_, err := s.Apply(ctx, tenant, ops)
				return err
			},
		} {
			b.Run(name+"/"+path, func(b *testing.B) {
				b.ReportAllocs()
				for b.Loop() {
					require.NoError(b, call(b.Context()))
				}
			})
		}
	}
}

func BenchmarkInspect(b *testing.B) {
	for name, ops := range map[string]string{"one": repeat(aGet, 1), "25": repeat(aPut, 25)} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			b.SetBytes(int64(len(ops)))
			for b.Loop() {
				if _, err := kv.Inspect(json.RawMessage(ops), brokertest.Defaults(config.KVLimits{}), false); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
