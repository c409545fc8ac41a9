package reports

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/httpapi"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/collector"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/pgdb"
)

const healthTimeout = 5 * time.Second

// Pool is the connection pool, as GET /health and GET /metrics use it.
type Pool interface {
	Health(ctx context.Context) error
	Stat() pgdb.Stat
}

func (a *Routes) addHealthRoutes() {
	a.Read("/health", entry.ReadPublic, a.health)
	a.Read("/status", entry.ReadBroker, a.status)
	a.Read("/metrics", entry.ReadBroker, a.counters)
	a.Read("/metrics/prometheus", entry.ReadMetrics, a.prometheus).Size = limits.Medium
}

type healthBody struct {
	Status   string `json:"status"`
	Database string `json:"database"`
	Version  string `json:"version"`
}

// health handles GET /health. It makes a round trip to the database.
func (a *Routes) health(c *httpapi.Exchange) error {
	ctx, cancel := context.WithTimeout(c.Ctx(), healthTimeout)
	defer cancel()
	body, status := healthBody{"healthy", "connected", a.Version}, http.StatusOK
	err := entry.ErrNotConnected
	if a.Gate.Connected() {
		err = a.Pool.Health(ctx)
	}
	if errors.Is(err, pgdb.ErrStandbyWait) {
		body.Status, body.Database, status = "unhealthy", "waiting for a synchronous standby", httpapi.StatusOf(httpapi.ErrUnhealthy)
	} else if err != nil {
		a.LogOutage(func() { a.Log.WarnContext(ctx, "database is unreachable", logging.Err(err)) })
		body.Status, body.Database, status = "unhealthy", "disconnected", httpapi.StatusOf(httpapi.ErrUnhealthy)
	}
	return c.RespondValue(status, body)
}

// status handles GET /status, which only shows that the process is running.
func (a *Routes) status(c *httpapi.Exchange) error {
	return c.RespondValue(http.StatusOK, struct {
		Status string `json:"status"`
	}{"ok"})
}

type total struct {
	Total int64 `json:"total"`
}

type countersBody struct {
	Uptime   int64 `json:"uptime"`
	Requests total `json:"requests"`
	Messages total `json:"messages"`
	Database struct {
		PoolSize        int `json:"poolSize"`
		IdleConnections int `json:"idleConnections"`
	} `json:"database"`
	Memory struct {
		RSS int64 `json:"rss"`
	} `json:"memory"`
}

// counters handles GET /metrics.
func (a *Routes) counters(c *httpapi.Exchange) error {
	var body countersBody
	body.Uptime = int64(time.Since(a.began).Seconds())
	body.Requests.Total = a.Requests()
	body.Messages.Total = a.Pushed()
	stat := a.Pool.Stat()
	body.Database.PoolSize, body.Database.IdleConnections = stat.Size, stat.Idle
	body.Memory.RSS = collector.ResidentBytes()
	return c.RespondValue(http.StatusOK, body)
}

// prometheus handles GET /metrics/prometheus.
func (a *Routes) prometheus(c *httpapi.Exchange) error {
	page := &bufferedResponse{header: c.Response().Header(), status: http.StatusOK}
	a.Prometheus.ServeHTTP(page, c.Request())
	err := c.RespondAs(page.status, page.header.Get("Content-Type"), page.Bytes())
	if err != nil {
		page.header.Del("Content-Encoding") // a rejection is not compressed
	}
	return err
}

// bufferedResponse collects the response of an http.Handler, so that it can be charged.
type bufferedResponse struct {
	bytes.Buffer
	header http.Header
	status int
}

// Header implements http.ResponseWriter.
func (r *bufferedResponse) Header() http.Header { return r.header }

// WriteHeader implements http.ResponseWriter.
func (r *bufferedResponse) WriteHeader(status int) { r.status = status }
