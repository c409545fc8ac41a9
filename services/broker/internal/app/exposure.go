package app

import (
	"context"
	"log/slog"
	"net/netip"

	"github.com/queenmq/queen/pkg/logging"
)

// warnIfOpen warns if other machines can use an API without credentials. It looks at the bound
// address, because QUEEN_BIND_ADDR may be a host name.
func (a *App) warnIfOpen(ctx context.Context) {
	warn := func(address, variable string) {
		if !isLoopback(address) {
			a.log.WarnContext(ctx, "authentication is off: anyone who reaches this address can read every message and delete every queue",
				slog.String(logging.KeyAddr, address), slog.String(logging.KeyVariable, variable))
		}
	}
	if !a.auth.Enabled() {
		warn(a.server.Addr(), "JWT_ENABLED")
	}
	if a.sqs != nil && a.sqs.Keys == nil {
		warn(a.sqs.Server.Addr(), "QUEEN_SQS_KEYS_FILE")
	}
}

func isLoopback(address string) bool {
	bound, err := netip.ParseAddrPort(address)
	return err == nil && bound.Addr().IsLoopback()
}
