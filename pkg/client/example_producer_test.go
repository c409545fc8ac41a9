package client_test

import (
	"context"
	"fmt"
	"log"

	"github.com/queenmq/queen/pkg/client"
)

func ExampleProducer() {
	ctx := context.Background()
	queen, err := client.New(client.Config{})
	if err != nil {
		log.Fatal(err)
	}
	producer, err := queen.NewProducer(client.ProducerConfig{})
	if err != nil {
		log.Fatal(err)
	}

	// Send waits for the commit.
	result, err := producer.Send(ctx, client.Outgoing{Queue: "orders", Partition: "customer-7", Payload: "created"})
	fmt.Println(result.Status, err)

	// Produce returns once the message is in the buffer.
	for i := range 1000 {
		if err := producer.Produce(ctx, client.Outgoing{Queue: "clicks", Payload: i}, nil); err != nil {
			log.Fatal(err)
		}
	}
	// Close sends the rest, and reports the failures of messages without a callback.
	if err := producer.Close(ctx); err != nil {
		log.Fatal(err)
	}
}
