package telemetry

import (
	"context"
	"log/slog"
	"os"
	"slices"
	"strings"

	"github.com/queenmq/queen/services/internal/logging"
)

// Ignored lists the OTEL_* variables that CleanEnvironment dropped in whole or in part.
type Ignored []ignored

type ignored struct{ variable, reason string }

// CleanEnvironment normalises the OTEL_* variables of the process according to OpenTelemetry's
// rules. Enumerated values are case-insensitive, an empty variable is unset, and an invalid value
// is reported and treated as unset.
//
// The SDK reads the environment directly in many places. It fails on some invalid values, panics on
// others and prints secrets. main must therefore call this before it loads Settings or calls New.
func CleanEnvironment() Ignored {
	var all Ignored
	for _, entry := range slices.Sorted(slices.Values(os.Environ())) {
		variable, value, _ := strings.Cut(entry, "=")
		if !strings.HasPrefix(variable, "OTEL_") {
			continue
		}
		value = strings.TrimSpace(value)
		if check := ruleOf(variable); check != nil && value != "" {
			var reason string
			if value, reason = check(value); reason != "" {
				all = append(all, ignored{variable, reason})
			}
		}
		// Neither call can fail for an entry that came from the environment.
		if value == "" {
			_ = os.Unsetenv(variable)
		} else {
			_ = os.Setenv(variable, value)
		}
	}
	return all
}

// Warn logs each dropped value with the reason.
func (all Ignored) Warn(ctx context.Context, log *slog.Logger) {
	for _, i := range all {
		log.WarnContext(ctx, "invalid value is ignored", slog.String(logging.KeyVariable, i.variable), slog.String(logging.KeyReason, i.reason))
	}
}
