package signal

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/queenmq/queen/pkg/lifecycle"
	"github.com/queenmq/queen/pkg/logging"
)

const (
	// maxRest limits the pause that a poll's Share adds, so that no waiting request is forgotten for long.
	maxRest = time.Second
	// warnEvery keeps a poll that fails several times a second from filling the log.
	warnEvery = time.Minute
)

// Poll is one kind of question to the database.
type Poll struct {
	Name string
	// Run asks it for all who wait. After an error, the next run asks again.
	Run func(ctx context.Context) error
	// Every is the time from the start of one run to that of the next. With 0, only Kicks start one.
	Every time.Duration
	// Kicks asks for a run. It may be nil.
	Kicks <-chan struct{}
	// Share limits the runs to 1/Share of the time, and Rest is the shortest pause between two. Both may be 0.
	Share int
	Rest  time.Duration
}

// RunPolls runs the polls until ctx ends.
func RunPolls(ctx context.Context, log *slog.Logger, polls ...Poll) error {
	var running sync.WaitGroup
	for _, p := range polls {
		running.Go(func() { p.loop(ctx, log) })
	}
	running.Wait()
	<-ctx.Done()
	return nil
}

func (p *Poll) loop(ctx context.Context, log *slog.Logger) {
	due := time.NewTimer(p.Every)
	defer due.Stop()
	failures := rate.Sometimes{Interval: warnEvery}
	for ctx.Err() == nil {
		if p.Every == 0 {
			due.Stop()
		}
		select {
		case <-ctx.Done():
			return
		case <-due.C:
		case <-p.Kicks:
		}
		began := time.Now()
		due.Reset(p.Every)
		if err := p.Run(ctx); err != nil && ctx.Err() == nil {
			failures.Do(func() {
				log.WarnContext(ctx, "a poll for waiting requests failed and will be repeated", slog.String(logging.KeyComponent, p.Name), logging.Err(err))
			})
		}
		if rest := max(min(time.Duration(p.Share-1)*time.Since(began), maxRest), p.Rest); rest > 0 {
			lifecycle.Sleep(ctx, rest)
		}
	}
}
