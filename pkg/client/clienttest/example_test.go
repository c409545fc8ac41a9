package clienttest_test

import (
	"context"
	"fmt"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/pkg/client/clienttest"
)

func Example() {
	var recorder clienttest.Recorder
	c := recorder.Client()
	resize := func(ctx context.Context, d *client.Delivery[string]) error {
		_, err := c.Push(ctx, client.Outgoing{Queue: "thumbnails", Partition: d.Partition, Payload: "small-" + d.Value})
		return err
	}

	result := clienttest.Handle(context.Background(), resize, client.Outgoing{Partition: "ann", Payload: "cat.png"})

	fmt.Println(result.Status)
	for _, m := range recorder.Messages() {
		fmt.Println(m.Queue, m.Partition, string(m.Payload))
	}
	// Output:
	// completed
	// thumbnails ann "small-cat.png"
}
