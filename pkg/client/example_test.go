package client_test

import (
	"context"
	"log"
	"time"

	"github.com/queenmq/queen/pkg/client"
)

type Email struct{ To, Subject string }

func Example() {
	ctx := context.Background()
	c, _ := client.New(client.Config{}) // Only an invalid configuration is an error.
	_, err := c.Push(ctx, client.Outgoing{Queue: "emails", Partition: "ann", Payload: Email{"ann@example.com", "Welcome"}})
	if err != nil {
		log.Fatal(err)
	}
	config := client.ConsumerConfig{
		Queue: "emails", Group: "mailer",
		HandlerTimeout: time.Minute, Backoff: client.ExponentialBackoff(time.Second, time.Minute),
	}
	consumer, _ := client.NewConsumer(c, config,
		func(_ context.Context, d *client.Delivery[Email]) error {
			log.Printf("sending %q to %s", d.Value.Subject, d.Value.To)
			return nil // An error would have the message delivered again.
		})
	if err := consumer.Run(ctx); err != nil {
		log.Fatal(err)
	}
}
