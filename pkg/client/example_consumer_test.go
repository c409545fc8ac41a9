package client_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/pkg/client/clienttest"
)

// Consume is a whole worker: it runs until a signal, and then lets running handlers finish.
func ExampleConsume() {
	c, err := client.New(client.Config{})
	if err != nil {
		log.Fatal(err)
	}
	type order struct{ ID int }
	err = client.Consume(context.Background(), c, client.ConsumerConfig{Queue: "orders", Group: "billing"},
		func(_ context.Context, d *client.Delivery[order]) error {
			fmt.Println("billed order", d.Value.ID)
			return nil
		})
	if err != nil {
		log.Fatal(err)
	}
}

// What a handler returns decides what happens to its message.
func ExampleHandler() {
	charge := func(_ context.Context, d *client.Delivery[int]) error {
		switch cents := d.Value; {
		case cents <= 0:
			return client.GiveUp(errors.New("the amount is not positive"))
		case cents > 100_000:
			return client.RetryAfter(time.Hour, errors.New("the amount needs an approval"))
		case cents == 13:
			return errors.New("the bank did not respond")
		}
		return nil
	}
	for _, payload := range []any{500, 13, 200_000, -1, "five"} {
		result := clienttest.Handle(context.Background(), charge, client.Outgoing{Payload: payload})
		fmt.Println(payload, result.Status, result.Delay)
	}
	// Output:
	// 500 completed 0s
	// 13 failed 0s
	// 200000 retry 1h0m0s
	// -1 dlq 0s
	// five dlq 0s
}

// After a signal, handlers get 20 seconds to finish, and are then cancelled.
func ExampleConsumer_Stop() {
	c, err := client.New(client.Config{})
	if err != nil {
		log.Fatal(err)
	}
	config := client.ConsumerConfig{
		Queue: "reports", Group: "printer", Concurrency: 8,
		HandlerTimeout: time.Minute, Backoff: client.ExponentialBackoff(time.Second, time.Minute),
	}
	consumer, err := client.NewConsumer(c, config, func(_ context.Context, d *client.Delivery[json.RawMessage]) error {
		_, err := fmt.Printf("%s\n", d.Value)
		return err
	})
	if err != nil {
		log.Fatal(err)
	}
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	go func() {
		<-signals
		// Kubernetes kills a pod 30 seconds after SIGTERM.
		finishing, cancel := context.WithTimeout(context.Background(), 20*time.Second)
		defer cancel()
		returning, cancel := context.WithTimeout(context.Background(), 25*time.Second)
		defer cancel()
		if consumer.Stop(finishing) != nil {
			_ = consumer.StopAndCancel(returning)
		}
	}()
	if err := consumer.Run(context.Background()); err != nil {
		log.Fatal(err)
	}
}

// This consumer adds up the readings of each device, up to 100 at a time.
func ExampleNewBatchConsumer() {
	c, err := client.New(client.Config{})
	if err != nil {
		log.Fatal(err)
	}
	config := client.ConsumerConfig{
		Queue: "readings", Group: "totals", Batch: 100,
		HandlerTimeout: time.Minute, Backoff: client.ExponentialBackoff(time.Second, time.Minute),
	}
	consumer, err := client.NewBatchConsumer(c, config, func(_ context.Context, batch []*client.Delivery[int]) error {
		total := 0
		for _, d := range batch {
			total += d.Value
		}
		_, err := fmt.Println(batch[0].Partition, total)
		return err
	})
	if err != nil {
		log.Fatal(err)
	}
	if err := consumer.Run(context.Background()); err != nil {
		log.Fatal(err)
	}
}

// This middleware reports the result of every attempt.
func ExampleMiddleware() {
	report := func(next client.MessageHandler) client.MessageHandler {
		return func(ctx context.Context, m *client.Message) error {
			err := next(ctx, m)
			fmt.Printf("attempt %d: %v\n", m.Attempt, err)
			return err
		}
	}
	fail := func(context.Context, *client.Delivery[string]) error { return errors.New("no paper") }
	// A consumer takes it in ConsumerConfig.Middleware.
	clienttest.Handle(context.Background(), fail, client.Outgoing{Payload: "report"}, report)
	// Output: attempt 1: no paper
}
