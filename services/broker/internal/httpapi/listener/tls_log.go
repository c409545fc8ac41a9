package listener

import (
	"log"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/queenmq/queen/pkg/logging"
)

// clientErrorInterval limits the lines about failed connections, which any client can cause.
const clientErrorInterval = time.Minute

// errorLog receives the error lines of net/http, which reports failed handshakes and HTTP/2
// connections only as text.
type errorLog struct {
	log       *slog.Logger
	limit     rate.Sometimes
	notLogged atomic.Int64
}

func newErrorLog(to *slog.Logger) *log.Logger {
	return log.New(&errorLog{log: to, limit: rate.Sometimes{First: 1, Interval: clientErrorInterval}}, "", 0)
}

// Write logs one line.
func (l *errorLog) Write(p []byte) (int, error) {
	line := strings.TrimSpace(string(p))
	cause := slog.String(logging.KeyError, line)
	switch {
	case !causedByClient(line):
		l.log.Warn("HTTP server error", cause)
	case strings.HasSuffix(line, ": EOF"), strings.HasSuffix(line, "connection reset by peer"): // TCP probes do this
		l.log.Debug("client closed its connection early", cause)
	default:
		l.notLogged.Add(1)
		l.limit.Do(func() {
			l.log.Warn("client connection failed", cause, slog.Int64(logging.KeyNotLogged, l.notLogged.Swap(0)-1))
		})
	}
	return len(p), nil
}

func causedByClient(line string) bool {
	return strings.HasPrefix(line, "http: TLS handshake error") || strings.HasPrefix(line, "timeout waiting for") ||
		strings.HasPrefix(line, "http2: ") && !strings.HasPrefix(line, "http2: panic")
}
