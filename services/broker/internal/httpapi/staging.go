package httpapi

import (
	"context"

	"github.com/google/uuid"
	"github.com/labstack/echo/v4"

	"github.com/queenmq/queen/pkg/store"
)

// Staging is the part of the store that reads the staging backlog.
type Staging interface {
	StagingBacklog(ctx context.Context, tenant uuid.UUID) (store.RawJSON, error)
}

// stagingBacklog handles GET /api/v1/staging.
func (a *API) stagingBacklog(c echo.Context) error {
	return a.procedure(c, "staging backlog", func(ctx context.Context) (store.RawJSON, error) {
		return a.deps.Staging.StagingBacklog(ctx, a.tenant(c))
	})
}
