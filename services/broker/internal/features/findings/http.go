package findings

import (
	"math"
	"net/http"
	"time"

	"github.com/queenmq/queen/services/broker/internal/core"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/features/ephemeral"
	"github.com/queenmq/queen/services/broker/internal/features/spool"
	"github.com/queenmq/queen/services/broker/internal/httpapi"
	"github.com/queenmq/queen/services/internal/wire"
)

// Build adds the route. sp is nil without a spool.
func Build(c *core.Core, api *httpapi.API, sp *spool.Spool, inMemory *ephemeral.Service) {
	s := &Service{Core: c, Spool: sp, Ephemeral: inMemory, cache: newCache()}
	c.OnReset(s.cache.Reset)
	(&Routes{API: api, Findings: s}).Register()
}

// Routes serves the report.
type Routes struct {
	*httpapi.API
	Findings *Service
}

// Register adds the routes.
func (a *Routes) Register() {
	a.ReadWith("/api/v1/findings", entry.ReadFindings, wire.NewNames("maxLagMs", "maxOverdueMs", "maxRetained", "fresh", "production"), a.findings).Finding(httpapi.Named)
}

// findings handles GET /api/v1/findings. The status is 200 whatever the checks find, and also if they fail.
func (a *Routes) findings(c *httpapi.Exchange, p *wire.Fields) error {
	duration := func(name string, fallback time.Duration) time.Duration {
		return time.Duration(p.Limit(name, int(fallback.Milliseconds()), 0, math.MaxInt/int(time.Millisecond))) * time.Millisecond
	}
	production, maxRetained := p.Bool("production", false), DefaultMaxRetained
	if production {
		maxRetained = 0
	}
	options := Options{
		MaxLag:      duration("maxLagMs", DefaultMaxLag),
		MaxOverdue:  duration("maxOverdueMs", DefaultMaxOverdue),
		MaxRetained: int64(p.Limit("maxRetained", maxRetained, 0, math.MaxInt)),
		Fresh:       p.Bool("fresh", false),
		Production:  production,
	}
	if err := p.Err(); err != nil {
		return err
	}
	return c.RespondValue(http.StatusOK, a.Findings.Report(c.Ctx(), c.Call.Caller, options))
}
