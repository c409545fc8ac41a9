// Command workers is a worker on the Go SDK with its default settings. It is the baseline of the TypeScript and
// Python workers in this folder. ../internal/system/workers.go describes their protocol.
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"runtime"
	"sync"
	"time"

	"github.com/queenmq/queen/pkg/client"
)

const (
	flushInterval = 10 * time.Millisecond
	bufferSize    = 1 << 20 // more than the handlers write between two flushes
	failEvery     = 50
)

var errFirstAttempt = errors.New("the first attempt fails")

type payload struct {
	M string `json:"m"`
}

func main() {
	if len(os.Args) != 5 {
		fmt.Fprintln(os.Stderr, "want the arguments SOCKET URL QUEUE GROUP")
		os.Exit(2)
	}
	fmt.Fprintln(os.Stderr, run(context.Background(), os.Args[1], os.Args[2], os.Args[3], os.Args[4]))
	os.Exit(1)
}

// run returns only after an error. A signal ends the process.
func run(ctx context.Context, socket, url, queue, group string) error {
	driver, err := new(net.Dialer).DialContext(ctx, "unix", socket)
	if err != nil {
		return err
	}
	c, err := client.New(client.Config{URLs: []string{url}})
	if err != nil {
		return err
	}
	failing := os.Getenv("FAILING") == "true"
	var mu sync.Mutex // protects handled
	handled := bufio.NewWriterSize(driver, bufferSize)
	fmt.Fprintf(handled, "{\"version\":%q}\n", runtime.Version())
	consumer, err := client.NewConsumer(c, client.ConsumerConfig{Queue: queue, Group: group}, func(_ context.Context, d *client.Delivery[payload]) error {
		if failing && d.Offset%failEvery == 0 && d.Attempt <= 1 {
			return errFirstAttempt
		}
		mu.Lock()
		defer mu.Unlock()
		_, _ = handled.WriteString(d.Value.M) // the next write returns the same error
		return handled.WriteByte('\n')
	})
	if err != nil {
		return err
	}
	ended := make(chan error, 1)
	go func() { ended <- consumer.Run(ctx) }()
	for flushes := time.Tick(flushInterval); err == nil; {
		select {
		case err = <-ended:
		case <-flushes:
			mu.Lock()
			err = handled.Flush()
			mu.Unlock()
		}
	}
	return err
}
