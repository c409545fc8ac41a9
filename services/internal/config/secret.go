package config

import (
	"fmt"
	"log/slog"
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
