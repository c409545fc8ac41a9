// This program stands for an application that uses the SDK. It replies to one message.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/queenmq/queen/pkg/client"
)

func main() {
	if err := reply(context.Background(), os.Args[1]); err != nil {
		log.Fatal(err)
	}
}

func reply(ctx context.Context, url string) error {
	queen, err := client.New(client.Config{URLs: []string{url}})
	if err != nil {
		return err
	}
	defer queen.Close()
	batch, err := queen.Pop(ctx, client.PopOptions{Queue: "names", Wait: time.Minute})
	if err != nil {
		return err
	}
	if len(batch.Messages) != 1 {
		return fmt.Errorf("received %d messages instead of one", len(batch.Messages))
	}
	var person struct{ Name string }
	if err := batch.Messages[0].Decode(&person); err != nil {
		return err
	}
	if _, err := queen.Push(ctx, client.Outgoing{Queue: "greetings", Payload: "Hello, " + person.Name}); err != nil {
		return err
	}
	_, err = queen.Ack(ctx, batch.Messages[0].Ack(client.AckCompleted))
	return err
}
