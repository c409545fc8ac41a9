package store

import (
	"context"

	"github.com/google/uuid"
)

// SQSSummary describes a queue as SQS clients see it.
type SQSSummary struct {
	FIFO     bool  `json:"fifo"`
	Visible  int64 `json:"visible"`
	InFlight int64 `json:"inFlight"`
	Delayed  int64 `json:"delayed"`
	// DeadLetterQueue and MaxReceives are nil without a redrive policy.
	DeadLetterQueue *string `json:"deadLetterQueue"`
	MaxReceives     *int    `json:"maxReceives"`
	// IsDeadLetterQueue is true if the redrive policy of another queue names this one.
	IsDeadLetterQueue bool `json:"isDeadLetterQueue"`
}

// TenantHasSQS reports whether a tenant has an SQS queue (tenant_has_sqs_v1).
func (s *Store) TenantHasSQS(ctx context.Context, tenant uuid.UUID) (has bool, err error) {
	err = s.of(tenant).scanOne(ctx, "find an SQS queue of a tenant", `SELECT queen.tenant_has_sqs_v1($1)`, []any{tenant}, &has)
	return has, err
}
