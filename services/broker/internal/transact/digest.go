package transact

import (
	"context"
	"slices"

	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/entry"
)

// digestKey is the same type as in package store, which is released and gets no new names.
type digestKey = struct{ TransactionDigest struct{} }

// WithDigest adds the digest of a transaction's body to ctx, if only that can show a repeat: the acks have no
// offsets, so a repeat could be taken for later messages with the same ids. A transaction that has nothing
// but acks is meant to settle those, as a plain ack is.
func WithDigest(ctx context.Context, req *wire.TxRequest, body []byte, keys *entry.DigestKeys) context.Context {
	has := func(kind wire.TxKind) bool {
		return slices.ContainsFunc(req.Ops, func(op wire.TxOp) bool { return op.Kind == kind })
	}
	exact := slices.ContainsFunc(req.Ops, func(op wire.TxOp) bool { return op.Ack.HasOffset })
	if exact || !has(wire.TxAck) || !has(wire.TxPush) && !req.HasRiders() {
		return ctx
	}
	return context.WithValue(ctx, digestKey{}, keys.Digests(body))
}
