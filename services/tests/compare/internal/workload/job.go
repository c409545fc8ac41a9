package workload

import (
	"context"
	"fmt"
	"time"
)

// jobPoll is the interval at which the progress of a job is read.
const jobPoll = 50 * time.Millisecond

// measureJob measures from the last poll without progress until all items are done. That leaves out
// the time until an idle service notices the work.
func (run Run) measureJob(ctx context.Context, job Job) (result Result, err error) {
	began, total := time.Now(), int64(run.Load.Stored)
	read := func(done int64) (s sample, err error) {
		s.at, s.delivered = time.Since(began), done
		s.Sample, err = run.Servers.Sample(ctx)
		return s, err
	}
	first, err := read(0)
	if err != nil {
		return result, err
	}
	if err := job.Start(ctx); err != nil {
		return result, fmt.Errorf("start the job: %w", err)
	}
	for done, progressed := int64(0), time.Now(); done < total; {
		sleep(ctx, jobPoll)
		// A sample is known to precede the work only if the poll after it shows no progress.
		previous, candidate := done, first
		if done == 0 {
			if candidate, err = read(0); err != nil {
				return result, err
			}
		}
		switch done, err = job.Done(ctx); {
		case err != nil:
			return result, fmt.Errorf("read the progress: %w", err)
		case done > total || time.Since(progressed) > lossTimeout:
			return result, fmt.Errorf("the servers finished %d of %d items", done, total)
		case done == 0:
			first = candidate
		case done > previous:
			progressed = time.Now()
		}
	}
	last, err := read(total)
	if err != nil {
		return result, err
	}
	result.setCosts(first, last)
	return result, nil
}
