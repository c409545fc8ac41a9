package config

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"

	"github.com/queenmq/queen/services/internal/logging"
)

// TrimCR removes the carriage return that an environment file saved on Windows leaves at
// the end of each value.
func TrimCR(value string) string { return strings.TrimRight(value, "\r") }

// keptLineEnd returns the variable name and the line ending if the field is a secret that ends in a
// line break. Secrets are never trimmed, because the character may be part of the secret.
func (f field) keptLineEnd() (variable, ending string) {
	variable, _ = f.source()
	// Compare with the field too, because a Resolver may have trimmed it or filled it in.
	if value := os.Getenv(variable); f.secret && f.value.String() == value {
		switch {
		case strings.HasSuffix(value, "\r"), strings.HasSuffix(value, "\r\n"):
			return variable, "carriage return (CR)"
		case strings.HasSuffix(value, "\n"):
			return variable, "line feed (LF)"
		}
	}
	return "", ""
}

// warnLineEnd logs a secret that ends in a line break.
func (f field) warnLineEnd(ctx context.Context, log *slog.Logger) {
	if variable, ending := f.keptLineEnd(); variable != "" {
		log.WarnContext(ctx, "secret ends in a line break, which is kept as a part of it",
			slog.String(logging.KeyVariable, variable), slog.String(logging.KeyReason, ending))
	}
}

// explainLineEnd adds a note to the error of a secret that ends in a line break, because the masked
// value does not show it.
func explainLineEnd(problem error, specs []any) error {
	var invalid *ValueError
	if !errors.As(problem, &invalid) {
		return problem
	}
	for _, f := range allFields(specs) {
		if variable, ending := f.keptLineEnd(); variable != "" && variable == invalid.Name {
			return fmt.Errorf("%w, and the value ends in a %s", problem, ending)
		}
	}
	return problem
}
