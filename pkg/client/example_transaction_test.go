package client_test

import (
	"context"
	"database/sql"
	"fmt"
	"log"
	"time"

	"github.com/queenmq/queen/pkg/client"
)

// A handler passes its message on and counts it, both exactly once.
func ExampleClient_Commit() {
	c, err := client.New(client.Config{})
	if err != nil {
		log.Fatal(err)
	}
	config := client.ConsumerConfig{
		Queue:          "uploads",
		HandlerTimeout: time.Minute, Backoff: client.ExponentialBackoff(time.Second, time.Minute),
	}
	consumer, err := client.NewConsumer(c, config, func(ctx context.Context, d *client.Delivery[string]) error {
		_, err := c.Commit(ctx, client.Transaction{
			Acks:   []client.Ack{d.Ack(client.AckCompleted)},
			Pushes: []client.Outgoing{{Queue: "thumbnails", Payload: d.Value}},
			Keys:   []client.KeyOp{client.KeyIncr{Namespace: "counters", Key: "uploads", Forever: true}},
		})
		return err
	})
	if err != nil {
		log.Fatal(err)
	}
	log.Print(consumer.Run(context.Background()))
}

func ExampleClient_PutKey() {
	c, err := client.New(client.Config{})
	if err != nil {
		log.Fatal(err)
	}
	result, err := c.PutKey(context.Background(), client.KeyPut{Namespace: "seen", Key: "order-1", Value: true, TTL: time.Hour, IfAbsent: true})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("first time:", result.Applied)
}

func ExampleClient_SetTimer() {
	c, err := client.New(client.Config{})
	if err != nil {
		log.Fatal(err)
	}
	reminder := client.Outgoing{Queue: "reminders", Payload: map[string]int{"cart": 7}}
	if _, err := c.SetTimer(context.Background(), client.TimerSet{Key: "cart-7", Delay: time.Hour, Message: reminder}); err != nil {
		log.Fatal(err)
	}
}

func ExampleClient_SetSchedule() {
	c, err := client.New(client.Config{})
	if err != nil {
		log.Fatal(err)
	}
	report := client.Outgoing{Queue: "reports", Payload: "daily"}
	if _, err := c.SetSchedule(context.Background(), client.ScheduleSet{Key: "daily", Cron: "0 9 * * mon-fri", Message: report}); err != nil {
		log.Fatal(err)
	}
}

// The message is sent only if the transaction commits. With pgx, pass client.Pgx(tx).
func ExampleClient_SendTx() {
	ctx := context.Background()
	c, err := client.New(client.Config{})
	if err != nil {
		log.Fatal(err)
	}
	db, err := sql.Open("pgx", "postgres://shop@localhost/queen") // Import the driver of your choice.
	if err != nil {
		log.Fatal(err)
	}
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		log.Fatal(err)
	}
	if _, err := tx.ExecContext(ctx, `INSERT INTO orders VALUES (7, 'paid')`); err != nil {
		log.Fatal(err)
	}
	if _, err := c.SendTx(ctx, client.SQL(tx), client.Outgoing{Queue: "orders", Partition: "order-7", Payload: "paid"}); err != nil {
		log.Fatal(err)
	}
	if err := tx.Commit(); err != nil {
		log.Fatal(err)
	}
}
