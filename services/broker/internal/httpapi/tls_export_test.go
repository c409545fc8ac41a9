package httpapi

import (
	"context"

	"github.com/labstack/echo/v4"
)

// WaitingPushes returns the number of pushes that wait for memory.
func (a *API) WaitingPushes() int64 { return a.bodies.waiting[classPush].Load() }

// Use adds middleware to the router.
func (a *API) Use(middleware echo.MiddlewareFunc) { a.echo.Use(middleware) }

// PollTLS reads the TLS files once.
func (s *Server) PollTLS(ctx context.Context) { s.tls.files.poll(ctx) }

// ServeTLSWithoutPolling serves until Stop, and leaves the files to PollTLS.
func (s *Server) ServeTLSWithoutPolling() error {
	return s.api.fast.ServeTLS(s.ln, s.tls.config(), s.tls.http2)
}
