package entry

import (
	"context"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/dbcall"
)

// CheckConsumer rejects the group of SQS consumers in a native call that would move its cursor past open
// messages. A tenant without an SQS queue may use the name, because earlier releases allowed it.
func (c *Call) CheckConsumer(ctx context.Context, group string) error {
	if group != store.SQSGroup {
		return nil
	}
	if reserved, err := c.gate.HasSQS(ctx, c.Tenant); !reserved {
		return dbcall.Failed("group lookup", err)
	}
	return Invalid("the consumer group %s is reserved for SQS clients; use the SQS API or another group", group)
}

// checkConsumers is CheckConsumer for a list, with one lookup at most.
func checkConsumers[T any](ctx context.Context, c *Call, items []T, groupOf func(*T) string) error {
	for i := range items {
		if groupOf(&items[i]) == store.SQSGroup {
			return c.CheckConsumer(ctx, store.SQSGroup)
		}
	}
	return nil
}
