package config

import (
	"context"
	"fmt"
	"log/slog"
	"strings"

	"github.com/queenmq/queen/services/internal/logging"
)

// Secret is a string that is masked when formatted, logged or encoded. The output shows only
// whether it is set and its length.
type Secret string

// Reveal returns the unmasked value.
func (s Secret) Reveal() string { return string(s) }

// String returns the masked value.
func (s Secret) String() string { return mask(string(s)) }

// MarshalText masks the value for encoders.
func (s Secret) MarshalText() ([]byte, error) { return []byte(mask(string(s))), nil }

// LogValue masks the value for slog.
func (s Secret) LogValue() slog.Value { return slog.StringValue(mask(string(s))) }

// Format covers the verbs that would reach the underlying string, such as %x and %#v.
func (s Secret) Format(f fmt.State, _ rune) { _, _ = f.Write([]byte(mask(string(s)))) }

func mask(s string) string {
	if s == "" {
		return "<unset>"
	}
	return fmt.Sprintf("<set:%d chars>", len([]rune(s)))
}

// warnLineBreak reports a secret that ends in a line break, as one from echo or from a file saved on Windows does. It is not
// trimmed, because the character may belong to it, and nothing else would show why a login or a token fails.
func (f field) warnLineBreak(ctx context.Context, log *slog.Logger) {
	if value := f.value.String(); f.secret && strings.TrimRight(value, "\r\n") != value {
		variable, _ := f.source()
		ending := "line feed (LF)"
		if strings.HasSuffix(strings.TrimRight(value, "\n"), "\r") {
			ending = "carriage return (CR)"
		}
		log.WarnContext(ctx, "secret ends in a line break, which is kept as a part of it",
			slog.String(logging.KeyVariable, variable), slog.String(logging.KeyReason, ending))
	}
}
