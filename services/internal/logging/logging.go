package logging

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"strings"

	"go.opentelemetry.io/otel/trace"

	"github.com/queenmq/queen/services/internal/wire"
)

// Levels beyond those of slog.
const (
	LevelTrace = slog.LevelDebug - 4
	LevelOff   = slog.LevelError + 1000
)

// Config sets the log level and format.
type Config struct {
	// Level is the minimum level to log. RUST_LOG is its name in the original Queen.
	Level Level `envconfig:"LOG_LEVEL" alias:"RUST_LOG" default:"info"`
	// JSON switches from text to one JSON object per line.
	JSON bool `envconfig:"QUEEN_LOG_JSON" default:"false"`
}

// Level is a log level that is parsed from and printed as its name.
type Level slog.Level

// UnmarshalText accepts the level names in any case.
func (l *Level) UnmarshalText(text []byte) error {
	switch strings.ToLower(strings.TrimSpace(string(text))) {
	case "trace":
		*l = Level(LevelTrace)
	case "debug":
		*l = Level(slog.LevelDebug)
	case "info":
		*l = Level(slog.LevelInfo)
	case "warn", "warning":
		*l = Level(slog.LevelWarn)
	case "error":
		*l = Level(slog.LevelError)
	case "off":
		*l = Level(LevelOff)
	default:
		// services/internal/config completes this sentence with "is allowed".
		return fmt.Errorf("one level out of trace, debug, info, warn, error, off (no filters per target)")
	}
	return nil
}

// String returns the name that UnmarshalText accepts.
func (l Level) String() string {
	switch slog.Level(l) {
	case LevelTrace:
		return "trace"
	case LevelOff:
		return "off"
	}
	return strings.ToLower(slog.Level(l).String())
}

// New returns a logger that writes to w. Lines logged under a context with a
// span carry its ids.
func New(w io.Writer, cfg Config) *slog.Logger {
	opts := &slog.HandlerOptions{Level: slog.Level(cfg.Level), ReplaceAttr: userNames}
	var h slog.Handler = slog.NewTextHandler(w, opts)
	if cfg.JSON {
		h = slog.NewJSONHandler(w, opts)
	}
	return slog.New(spanHandler{h})
}

// userNames shows a partition under the name that users know.
func userNames(_ []string, a slog.Attr) slog.Attr {
	if a.Key == KeyPartition && a.Value.Kind() == slog.KindString {
		a.Value = slog.StringValue(wire.UserName(a.Value.String()))
	}
	return a
}

// spanHandler adds the ids of the context's span.
type spanHandler struct{ slog.Handler }

func (h spanHandler) Handle(ctx context.Context, r slog.Record) error {
	if sc := trace.SpanContextFromContext(ctx); sc.IsValid() {
		r.AddAttrs(slog.String(KeyTrace, sc.TraceID().String()), slog.String(KeySpan, sc.SpanID().String()))
	}
	return h.Handler.Handle(ctx, r)
}

func (h spanHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return spanHandler{h.Handler.WithAttrs(attrs)}
}

func (h spanHandler) WithGroup(name string) slog.Handler {
	return spanHandler{h.Handler.WithGroup(name)}
}

// Err returns the log attribute for an error.
func Err(err error) slog.Attr { return slog.Any(KeyError, err) }
