package routes

import (
	"math"
	"net/http"
	"time"

	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/features/findings"
	"github.com/queenmq/queen/services/broker/internal/httpapi"
)

func (a *api) addFindingRoutes() {
	a.readWith("/api/v1/findings", entry.ReadFindings, wire.NewNames("maxLagMs", "maxOverdueMs", "maxRetained", "fresh"), a.findings)
}

// findings handles GET /api/v1/findings. The status is 200 whatever the checks find, and also if they fail.
func (a *api) findings(c *httpapi.Exchange, p *wire.Fields) error {
	duration := func(name string, fallback time.Duration) time.Duration {
		return time.Duration(p.Limit(name, int(fallback.Milliseconds()), 0, math.MaxInt/int(time.Millisecond))) * time.Millisecond
	}
	options := findings.Options{
		MaxLag:      duration("maxLagMs", findings.DefaultMaxLag),
		MaxOverdue:  duration("maxOverdueMs", findings.DefaultMaxOverdue),
		MaxRetained: int64(p.Limit("maxRetained", findings.DefaultMaxRetained, 0, math.MaxInt)),
		Fresh:       p.Bool("fresh", false),
	}
	if err := p.Err(); err != nil {
		return err
	}
	return c.RespondValue(http.StatusOK, a.Findings.Report(c.Ctx(), c.Call.Caller, options))
}
