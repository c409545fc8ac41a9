package system

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/tidwall/gjson"

	"github.com/queenmq/queen/services/internal/freeport"
	"github.com/queenmq/queen/services/tests/compare/internal/workload"
)

// natsServer is built from source, so that every run has the same version. Atomic batches need 2.12 or newer.
const natsServer = "github.com/nats-io/nats-server/v2@v2.15.3"

// NATS returns JetStream with one subject per partition, and one file stream per consumer.
func (i Installer) NATS(ctx context.Context) (System, error) {
	dir, err := filepath.Abs(filepath.Join(i.Dir, "nats"))
	if err != nil {
		return System{}, err
	}
	i.Logf("building %s", natsServer)
	err = build(ctx, "env", "GOBIN="+dir, "go", "install", natsServer)
	server := filepath.Join(dir, "nats-server")
	return System{Ordered: true, start: func(ctx context.Context, in *Instance) (workload.Queue, error) {
		return startNATS(ctx, in, server)
	}}, err
}

type natsQueue struct {
	in  *Instance
	url string
}

func natsSubject(partition int) string { return queueName + "." + strconv.Itoa(partition) }

func natsStream(consumer int) string { return queueName + "-" + strconv.Itoa(consumer) }

func startNATS(ctx context.Context, in *Instance, server string) (workload.Queue, error) {
	port, err := freeport.Reserve()
	if err != nil {
		return nil, err
	}
	file := filepath.Join(in.dir, "nats.conf")
	config := fmt.Appendf(nil, "listen: %q\njetstream {store_dir: %q, sync_interval: always}\n", freeport.Address(port), in.dir)
	if err := os.WriteFile(file, config, 0o600); err != nil {
		return nil, err
	}
	if _, err := in.startServer(ctx, server, port, os.Environ(), "--config", file); err != nil {
		return nil, err
	}
	q := natsQueue{in, "nats://" + freeport.Address(port)}
	js, err := q.connect()
	if err != nil {
		return nil, err
	}
	in.Version = js.Conn().ConnectedServerVersion()
	for i := range in.load.Consumers {
		stream := jetstream.StreamConfig{Name: natsStream(i), Storage: jetstream.FileStorage, AllowAtomicPublish: true}
		for _, partition := range ownPartitions(in.load, i) {
			stream.Subjects = append(stream.Subjects, natsSubject(partition))
		}
		if _, err := js.CreateStream(ctx, stream); err != nil {
			return nil, fmt.Errorf("create a stream: %w", err)
		}
	}
	return q, nil
}

func (q natsQueue) connect() (jetstream.JetStream, error) {
	conn, err := nats.Connect(q.url, nats.NoReconnect())
	if err != nil {
		return nil, err
	}
	q.in.onStop(conn.Close)
	return jetstream.New(conn)
}

func (q natsQueue) Producer(_ context.Context, i int) (workload.Producer, error) {
	js, err := q.connect()
	return &natsProducer{js: js, number: i}, err
}

type natsProducer struct {
	js              jetstream.JetStream
	number, batches int
}

// Push sends several payloads as an atomic batch: numbered messages with one id, of which only the
// last gets a response.
func (p *natsProducer) Push(ctx context.Context, partition int, payloads [][]byte) error {
	subject := natsSubject(partition)
	if len(payloads) == 1 {
		_, err := p.js.Publish(ctx, subject, payloads[0], jetstream.WithRetryAttempts(0))
		return err
	}
	p.batches++
	id := fmt.Sprintf("%d-%d", p.number, p.batches)
	message := func(i int) *nats.Msg {
		header := nats.Header{"Nats-Batch-Id": {id}, "Nats-Batch-Sequence": {strconv.Itoa(i + 1)}}
		return &nats.Msg{Subject: subject, Data: payloads[i], Header: header}
	}
	for i := range len(payloads) - 1 {
		if err := p.js.Conn().PublishMsg(message(i)); err != nil {
			return err
		}
	}
	last := message(len(payloads) - 1)
	last.Header.Set("Nats-Batch-Commit", "1")
	response, err := p.js.Conn().RequestMsgWithContext(ctx, last)
	if err != nil {
		return err
	}
	if err := expectCount(int(gjson.GetBytes(response.Data, "count").Int()), len(payloads)); err != nil {
		return fmt.Errorf("%w: %.200s", err, response.Data)
	}
	return nil
}

func (q natsQueue) Consumer(ctx context.Context, i int) (workload.Consumer, error) {
	js, err := q.connect()
	if err != nil {
		return nil, err
	}
	limit := q.in.load.PopBatch
	consumer, err := js.CreateConsumer(ctx, natsStream(i), jetstream.ConsumerConfig{
		Durable: groupName, AckPolicy: jetstream.AckAllPolicy, AckWait: workload.Lease, MaxAckPending: 20 * limit,
	})
	if err != nil {
		return nil, err
	}
	c := &natsConsumer{deliveries[jetstream.Msg]{in: make(chan jetstream.Msg, limit), limit: limit, payload: jetstream.Msg.Data}}
	stopped := make(chan struct{})
	subscription, err := consumer.Consume(func(m jetstream.Msg) {
		select {
		case c.in <- m:
		case <-stopped:
		}
	}, jetstream.PullMaxMessages(limit))
	if err != nil {
		return nil, err
	}
	q.in.onStop(func() {
		close(stopped)
		subscription.Stop()
	})
	return c, nil
}

type natsConsumer struct{ deliveries[jetstream.Msg] }

// Ack acknowledges the newest message, which covers all before it.
func (c *natsConsumer) Ack(context.Context) error { return c.last[len(c.last)-1].Ack() }
