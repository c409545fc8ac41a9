package client_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/queenmq/queen/pkg/client"
)

func ExampleClient_ConfigureQueue() {
	c, err := client.New(client.Config{})
	if err != nil {
		log.Fatal(err)
	}
	// Retry after 1, 2, 4, 8 and 16 seconds. The other options keep their values.
	_, err = c.ConfigureQueue(context.Background(), "orders", client.QueueOptions{
		RetryLimit:   new(5),
		RetryDelay:   new(time.Second),
		RetryBackoff: new(2.0),
	})
	if err != nil {
		log.Fatal(err)
	}
}

func ExampleClient_Groups() {
	c, err := client.New(client.Config{})
	if err != nil {
		log.Fatal(err)
	}
	for group, err := range c.Groups(context.Background(), client.GroupFilter{Queue: "orders"}) {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(group.Name, group.State, group.Pending, group.Lag.Duration())
	}
}

func ExampleClient_Seek() {
	c, err := client.New(client.Config{})
	if err != nil {
		log.Fatal(err)
	}
	scope := client.Scope{Queue: "orders", Group: "billing"}
	sought, err := c.Seek(context.Background(), scope, client.ToTime(time.Now().Add(-time.Hour)))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("billing reads the last hour again in", sought.Partitions, "partitions")
}

func ExampleClient_Redrive() {
	c, err := client.New(client.Config{})
	if err != nil {
		log.Fatal(err)
	}
	filter := client.DeadLetterFilter{Queue: "orders", ErrorContains: "timeout"}
	for {
		result, err := c.Redrive(context.Background(), filter, client.RedriveOptions{})
		if err != nil {
			log.Fatal(err)
		}
		if result.Remaining == 0 {
			break
		}
	}
}

func ExampleClient_SetWebhook() {
	c, err := client.New(client.Config{})
	if err != nil {
		log.Fatal(err)
	}
	webhook, err := c.SetWebhook(context.Background(), client.WebhookSet{
		Queue: "orders", Group: "billing", URL: "http://localhost:8080/orders",
		Options: client.WebhookOptions{RatePerSecond: new(50.0)},
	})
	if err != nil {
		log.Fatal(err)
	}
	if webhook.Created {
		fmt.Println("the endpoint verifies requests with", webhook.Secret)
	}
}

func ExampleWebhook_Settings() {
	c, err := client.New(client.Config{})
	if err != nil {
		log.Fatal(err)
	}
	webhook, err := c.Webhook(context.Background(), "orders", "billing")
	if err != nil {
		log.Fatal(err)
	}
	settings := webhook.Settings()
	settings.Secret = client.NewWebhookSecret()
	if webhook, err = c.SetWebhook(context.Background(), settings); err != nil {
		log.Fatal(err)
	}
	fmt.Println("give the endpoint", settings.Secret, "before", webhook.OldSecretExpiresAt)
}
