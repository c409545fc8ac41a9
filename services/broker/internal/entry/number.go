package entry

import (
	"strconv"
	"strings"

	"github.com/queenmq/queen/services/internal/wire"
)

// Number reads a member that may have a fraction. Like an integer, it may come as a string.
func Number(f *wire.Fields, name string, fallback, lowest, highest float64) float64 {
	if !f.Given(name) {
		return fallback
	}
	if n, err := strconv.ParseFloat(strings.Trim(string(f.Raw(name)), `" `), 64); err == nil && lowest <= n && n <= highest {
		return n
	}
	f.Invalid(name, "a number from "+strconv.FormatFloat(lowest, 'f', -1, 64)+" to "+strconv.FormatFloat(highest, 'f', -1, 64))
	return fallback
}
