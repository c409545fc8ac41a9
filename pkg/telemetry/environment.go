package telemetry

import (
	"context"
	"log/slog"
	"os"
	"slices"
	"strings"

	"github.com/queenmq/queen/pkg/logging"
)

// Ignored lists the OTEL_* variables of which CleanEnvironment has dropped all or a part.
type Ignored []ignored

type ignored struct{ variable, reason string }

// CleanEnvironment rewrites the OTEL_* variables of the process as the OpenTelemetry
// specification wants them read: names count in any letter case, an empty variable is
// unset, and an invalid value is reported and then treated as unset.
//
// The library reads the environment by itself in many places, where it fails on some
// invalid values, panics on others and prints secrets. So main calls this first, before
// it loads Settings or calls New.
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
		// Neither call can fail for an entry that the environment has held.
		if value == "" {
			_ = os.Unsetenv(variable)
		} else {
			_ = os.Setenv(variable, value)
		}
	}
	return all
}

// Warn logs what was dropped, and why.
func (all Ignored) Warn(ctx context.Context, log *slog.Logger) {
	for _, i := range all {
		log.WarnContext(ctx, "invalid value is ignored", slog.String(logging.KeyVariable, i.variable), slog.String(logging.KeyReason, i.reason))
	}
}
