package client_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/queenmq/queen/pkg/client"
)

func ExampleClient_Ephemeral() {
	ctx := context.Background()
	c, err := client.New(client.Config{})
	if err != nil {
		log.Fatal(err)
	}
	inbox := c.Ephemeral("inbox")
	if err := inbox.Push(ctx, "ann", client.EphemeralOutgoing{Payload: "hello"}); err != nil {
		log.Fatal(err)
	}
	messages, err := inbox.Pop(ctx, client.EphemeralPopOptions{Group: "mail", Wait: time.Second})
	if err != nil {
		log.Fatal(err)
	}
	for _, m := range messages {
		fmt.Printf("%s\n", m.Data)
		if _, err := inbox.Ack(ctx, "mail", client.EphemeralAck{ID: m.ID}); err != nil {
			log.Fatal(err)
		}
	}
}
