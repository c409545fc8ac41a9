package app

import (
	"context"
	"log/slog"
	"net/netip"

	"github.com/queenmq/queen/pkg/logging"
)

// warnIfOpen warns if other machines can use the API without a token. It looks at the bound
// address, because QUEEN_BIND_ADDR may be a host name.
func (a *App) warnIfOpen(ctx context.Context) {
	if a.auth.Enabled() || isLoopback(a.server.Addr()) {
		return
	}
	a.log.WarnContext(ctx, "authentication is off: anyone who reaches this address can read every message and delete every queue",
		slog.String(logging.KeyAddr, a.server.Addr()), slog.String(logging.KeyVariable, "JWT_ENABLED"))
}

func isLoopback(address string) bool {
	bound, err := netip.ParseAddrPort(address)
	return err == nil && bound.Addr().IsLoopback()
}
