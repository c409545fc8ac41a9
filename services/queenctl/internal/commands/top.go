package commands

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/timeflag"
	"github.com/queenmq/queen/services/queenctl/internal/top"
)

const (
	minTopInterval = 100 * time.Millisecond
	// resizeInterval is how often top looks at the terminal's size. Not every system has a signal for it.
	resizeInterval = 200 * time.Millisecond
)

// topView shows the samples of top.
type topView struct {
	*app
	interval time.Duration
	count    int

	// screen is nil unless the view redraws a terminal. title, frame and size are what it last drew.
	screen *top.Screen
	title  string
	frame  top.Frame
	size   [2]int
}

func newTop(a *app) *cobra.Command {
	view, sampler := topView{app: a}, top.Sampler{}
	cmd := &cobra.Command{
		Use:   "top [QUEUE...]",
		Short: "Watch the rates, backlog and lag of queues and groups",
		Long: `Watch the rates, the pending messages and the lag of queues and their groups.

On a terminal top redraws the screen until Ctrl-C. In a pipe it prints a line of
JSON for each interval. With --count it prints one table or line after another.

Rates are differences between live counts in the database, so they cover all
brokers. A message that is delivered again counts as one pop. If reading takes
more than half of the interval, top reads less often.`,
		Example: `  queenctl top
  queenctl top orders --interval 5s --count 1 | jq '.queues[0].pushPerSecond'`,
		RunE: func(cmd *cobra.Command, queues []string) error {
			switch {
			case view.interval < minTopInterval:
				return usagef("--interval is %s; it must be at least %s", view.interval, minTopInterval)
			case view.count < 0:
				return usagef("--count is %d; it must be positive, or 0 for no end", view.count)
			case sampler.Limit < 1:
				return usagef("--limit is %d; it must be at least 1", sampler.Limit)
			case len(queues) > 0 && cmd.Flags().Changed("limit"):
				return usagef("--limit has no effect when queues are named")
			}
			sampler.Client, sampler.Queues = a.client, slices.Compact(slices.Sorted(slices.Values(queues)))
			if a.stdoutTerminal && a.out.Tabular() && view.count == 0 && os.Getenv("TERM") != "dumb" {
				view.screen = &top.Screen{Terminal: a.stdout}
				defer view.screen.Close()
			}
			err := view.run(cmd.Context(), &sampler)
			if view.count == 0 && cmd.Context().Err() != nil {
				return nil // Ctrl-C is the usual end
			}
			for _, queue := range queues {
				err = a.explainNotFound(cmd.Context(), client.Scope{Queue: queue}, err)
			}
			return err
		},
	}
	timeflag.DurationVar(cmd.Flags(), &view.interval, "interval", 2*time.Second, "time between samples")
	cmd.Flags().IntVarP(&view.count, "count", "n", 0, "stop after this many samples (default: no end)")
	cmd.Flags().IntVar(&sampler.Limit, "limit", 20, "watch this many of the busiest queues")
	return cmd
}

func (v *topView) run(ctx context.Context, sampler *top.Sampler) error {
	// Sample 0 has no rates, so only a screen shows it.
	for n := 0; ; n++ {
		began := time.Now()
		frame, err := sampler.Sample(ctx)
		took := time.Since(began)
		switch {
		case err != nil && (n == 0 || v.count > 0 || !client.Temporary(err)):
			return err
		case v.screen != nil && err != nil:
			v.title = fmt.Sprintf("No data since %s: %v", v.frame.Time.Local().Format(time.TimeOnly), err)
			err = v.draw()
		case v.screen != nil:
			v.frame, v.title = frame, fmt.Sprintf("%s  %s  %d of %d queues  Ctrl-C quits",
				frame.Time.Local().Format(time.TimeOnly), v.client.URL(), len(frame.Queues), len(frame.Queues)+frame.OtherQueues)
			err = v.draw()
		case err != nil:
			v.out.Warnf("%v; trying again", err)
			err = nil
		case n > 0 && v.out.Tabular():
			err = top.Table(v.out, frame, 0)
		case n > 0:
			err = v.out.Line(frame)
		}
		if err != nil || n > 0 && n == v.count {
			return err
		}
		if err := v.wait(ctx, max(v.interval-took, took)); err != nil {
			return err
		}
	}
}

// wait waits for the next sample, and redraws if the terminal's size changes meanwhile.
func (v *topView) wait(ctx context.Context, d time.Duration) error {
	for next := time.After(d); ; {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-next:
			return nil
		case <-time.After(resizeInterval):
			if v.screen != nil && terminalSize() != v.size {
				if err := v.draw(); err != nil {
					return err
				}
			}
		}
	}
}

func (v *topView) draw() error {
	v.size = terminalSize()
	var table strings.Builder
	printer, err := v.newPrinter(&table)
	if err == nil {
		err = top.Table(printer, v.frame, v.size[0])
	}
	if err != nil {
		return err
	}
	return v.screen.Draw(v.title, table.String(), v.size[0], v.size[1])
}

// terminalSize returns the width and the height of standard output, or zeros if they are unknown.
func terminalSize() [2]int {
	width, height, _ := term.GetSize(int(os.Stdout.Fd()))
	return [2]int{width, height}
}
