package output

import (
	"fmt"
	"io"
	"sync/atomic"
	"time"
)

const (
	// progressInterval is the time between updates. Work that ends sooner shows no progress.
	progressInterval = 250 * time.Millisecond

	clearLine = "\r\x1b[K"
)

// Progress shows a count and its rate on standard error, if that is a terminal and -q is not set.
// It is safe for concurrent use.
type Progress struct {
	count   atomic.Int64
	printer *Printer
	timer   *time.Timer // nil once stopped; protected by printer.mu
}

// Progress starts a line such as "1200 messages pushed, 400/s", where label is "messages pushed".
// The caller must call Stop.
func (p *Printer) Progress(label string) *Progress {
	progress, start := &Progress{printer: p}, time.Now()
	if p.options.Quiet || !p.options.ErrTerminal {
		return progress
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	progress.timer = time.AfterFunc(progressInterval, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		if progress.timer != nil {
			_, _ = io.WriteString(p.stderr, clearLine+progress.line(label, time.Since(start)))
			p.progressShown = true
			progress.timer.Reset(progressInterval)
		}
	})
	return progress
}

// Add raises the count.
func (p *Progress) Add(n int) { p.count.Add(int64(n)) }

// Stop removes the line. It may be called more than once.
func (p *Progress) Stop() {
	p.printer.mu.Lock()
	defer p.printer.mu.Unlock()
	p.timer = nil
	p.printer.clearProgress()
}

func (p *Progress) line(label string, elapsed time.Duration) string {
	count := p.count.Load()
	return fmt.Sprintf("%d %s, %.0f/s", count, Escape(label), float64(count)/elapsed.Seconds())
}

// clearProgress makes room for other output. The caller holds mu.
func (p *Printer) clearProgress() {
	if p.progressShown {
		_, _ = io.WriteString(p.stderr, clearLine)
		p.progressShown = false
	}
}
