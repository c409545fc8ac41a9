package config

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strconv"
	"strings"

	"github.com/queenmq/queen/services/internal/logging"
)

// bounded applies the tags between, floor and ceiling to a whole number.
func (f field) bounded(n int64) (int64, error) {
	lowText, highText, hasBounds := strings.Cut(f.tag.Get(tagBetween), ",")
	floor, ceiling := f.tag.Get(tagFloor), f.tag.Get(tagCeiling)
	if hasBounds {
		low, high := f.bound(lowText), f.bound(highText)
		if n > high || n < low && floor != lowText {
			return 0, errors.New(boundsText(f.isMillis(), low, high))
		}
	}
	if floor != "" {
		n = max(n, f.bound(floor))
	}
	if ceiling != "" {
		n = min(n, f.bound(ceiling))
	}
	return n, nil
}

// bound reads a bound in a tag. It may have underscores, as a Go literal.
func (f field) bound(text string) int64 {
	n, err := strconv.ParseInt(text, 0, 64)
	if err != nil { // a mistake in the program, which any start shows
		panic(fmt.Sprintf("config: the bound %q of %s is not a whole number", text, f.name))
	}
	return n
}

func boundsText(millis bool, low, high int64) string {
	if millis {
		return fmt.Sprintf("a number of milliseconds between %d and %d", low, high)
	}
	return fmt.Sprintf("a whole number between %d and %d", low, high)
}

// warnAdjusted logs a variable that a floor has raised or a ceiling has lowered.
func (f field) warnAdjusted(ctx context.Context, log *slog.Logger) {
	name, _ := f.source()
	requested, err := strconv.ParseInt(strings.TrimSpace(os.Getenv(name)), 10, 64)
	if err != nil {
		return
	}
	effective, err := f.bounded(requested)
	attrs := []slog.Attr{slog.String(logging.KeyVariable, name), slog.Int64(logging.KeyRequested, requested), slog.Int64(logging.KeyEffective, effective)}
	switch {
	case err != nil: // Load has reported it
	case effective > requested:
		log.LogAttrs(ctx, slog.LevelWarn, "value is below its floor and was raised", attrs...)
	case effective < requested:
		log.LogAttrs(ctx, slog.LevelWarn, "value is above its ceiling and was lowered", attrs...)
	}
}

// Between is the tag between for a configuration that a program may also fill in by itself.
func Between(name string, value, low, high int) error {
	if value >= low && value <= high {
		return nil
	}
	return &ValueError{Name: name, Value: strconv.Itoa(value), Allowed: boundsText(false, int64(low), int64(high))}
}
