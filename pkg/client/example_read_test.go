package client_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/queenmq/queen/pkg/client"
)

// This prints the last hour of a queue and then its new messages, without consuming any.
func ExampleClient_Read() {
	c, err := client.New(client.Config{})
	if err != nil {
		log.Fatal(err)
	}
	options := client.ReadOptions{From: time.Now().Add(-time.Hour), Follow: true}
	for record, err := range c.Read(context.Background(), "orders", options) {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Printf("%s %d %s\n", record.Partition, record.Offset, record.Data)
	}
}

func ExampleClient_Fetch() {
	c, err := client.New(client.Config{})
	if err != nil {
		log.Fatal(err)
	}
	results, err := c.Fetch(context.Background(), 10*time.Second, client.FetchEntry{Queue: "orders", Partition: "ann", Offset: 42})
	if err != nil {
		log.Fatal(err)
	}
	for _, record := range results[0].Records {
		fmt.Printf("%d %s\n", record.Offset, record.Data)
	}
}
