package system

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"strconv"
	"sync/atomic"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/tidwall/gjson"

	"github.com/queenmq/queen/services/tests/compare/internal/workload"
)

const (
	partitionPrefix = "p-"

	completed = `"status":"completed"`
	failed    = `"status":"failed"`
)

// queenClient sends every request to the next broker, as a balancer of single requests does. It
// writes its JSON by hand, because the driver shares the processors with the servers.
type queenClient struct {
	load     workload.Load
	urls     []string
	sqsURL   string
	http     *http.Client
	db       *pgxpool.Pool
	onStop   func(cleanup func())
	token    string // sent with every request, if set
	status   string // the JSON value that confirms a pushed message
	requests *atomic.Int64
	messages *atomic.Int64 // source of transaction ids
}

func newQueenClient(in *Instance, urls []string) *queenClient {
	transport := &http.Transport{MaxIdleConnsPerHost: in.load.Producers + in.load.Consumers + in.load.IdleGroups, DisableCompression: true}
	in.onStop(transport.CloseIdleConnections)
	return &queenClient{
		load: in.load, urls: urls, http: &http.Client{Transport: transport}, db: in.Servers.Database, onStop: in.onStop, status: `"queued"`,
		requests: new(atomic.Int64), messages: new(atomic.Int64),
	}
}

// balanced returns the client for connection number i, which keeps one broker if the load says so.
func (q *queenClient) balanced(i int) *queenClient {
	if !q.load.ByConnection {
		return q
	}
	pinned := *q
	pinned.urls = []string{q.urls[i%len(q.urls)]}
	return &pinned
}

func (q *queenClient) queues() int { return max(q.load.Queues, 1) }

func (q *queenClient) groups() int { return max(q.load.Groups, 1) }

// queueOf returns the name of a partition's queue.
func (q *queenClient) queueOf(partition int) string {
	return nthQueue(q.load.QueueOf(partition))
}

func popPath(queue string) string { return "/api/v1/pop/queue/" + queue + "?wait=true&timeout=5000" }

// post sends a formatted body and returns the response.
func (q *queenClient) post(ctx context.Context, path, format string, args ...any) (gjson.Result, error) {
	var out bytes.Buffer
	err := q.call(ctx, http.MethodPost, path, fmt.Appendf(nil, format, args...), &out)
	return gjson.Parse(out.String()), err
}

func (q *queenClient) get(ctx context.Context, path string) (gjson.Result, error) {
	var out bytes.Buffer
	err := q.call(ctx, http.MethodGet, path, nil, &out)
	return gjson.Parse(out.String()), err
}

// call sends one request and reads the response into out. A status of 300 or more is an error.
func (q *queenClient) call(ctx context.Context, method, path string, body []byte, out *bytes.Buffer) error {
	url := q.urls[q.requests.Add(1)%int64(len(q.urls))]
	req, err := http.NewRequestWithContext(ctx, method, url+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	if body != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	if q.token != "" {
		req.Header.Set("Authorization", "Bearer "+q.token)
	}
	return q.do(req, out)
}

func (q *queenClient) do(req *http.Request, out *bytes.Buffer) error {
	res, err := q.http.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	out.Reset()
	if _, err := out.ReadFrom(res.Body); err != nil {
		return err
	}
	if res.StatusCode >= http.StatusMultipleChoices {
		return fmt.Errorf("%s %s: %s: %.200s", req.Method, req.URL.Path, res.Status, out)
	}
	return nil
}

// expectAll checks that a response is an array of n objects whose member has the given JSON value.
func expectAll(response []byte, member, want string, n int) (err error) {
	confirmed := 0
	gjson.ParseBytes(response).ForEach(func(_, item gjson.Result) bool {
		if item.Get(member).Raw != want {
			err = fmt.Errorf("%s is not %s in %.200s", member, want, item.Raw)
		}
		confirmed++
		return err == nil
	})
	if err != nil {
		return err
	}
	return expectCount(confirmed, n)
}

func (q *queenClient) Producer(_ context.Context, i int) (workload.Producer, error) {
	return &queenProducer{client: q.balanced(i)}, nil
}

type queenProducer struct {
	client   *queenClient
	request  []byte
	response bytes.Buffer
}

func (p *queenProducer) Push(ctx context.Context, partition int, payloads [][]byte) error {
	return p.push(ctx, payloads, func(i int) int { return p.client.partitionOf(partition, i) })
}

// partitionOf returns the partition of message i of a push that starts at partition first.
func (q *queenClient) partitionOf(first, i int) int {
	if q.load.Spread {
		return (first + i) % q.load.Partitions
	}
	return first
}

func partitionName(partition int) string { return partitionPrefix + strconv.Itoa(partition) }

// appendID appends id number n. It has the length of a UUID, as those of real clients do.
func appendID(b []byte, n int64) []byte {
	return strconv.AppendInt(append(b, "00000000-0000-4000-8000-"...), 1<<44+n, 16)
}

// push sends payload i to partition(i).
func (p *queenProducer) push(ctx context.Context, payloads [][]byte, partition func(i int) int) error {
	id := p.client.messages.Add(int64(len(payloads)))
	b := append(p.request[:0], `{"items":[`...)
	for i, payload := range payloads {
		b = append(append(b, `{"queue":"`...), p.client.queueOf(partition(i))...)
		if !p.client.load.Unordered {
			b = strconv.AppendInt(append(b, `","partition":"`+partitionPrefix...), int64(partition(i)), 10)
		}
		if !p.client.load.NoIDs {
			b = appendID(append(b, `","transactionId":"`...), id-int64(i))
		}
		b = append(b, `","payload":`...)
		if b = append(b, payload...); p.client.load.Unordered {
			b = append(b, `,"ordered":false`...)
		}
		b = append(b, "},"...)
	}
	p.request = append(b[:len(b)-1], "]}"...)
	if err := p.client.call(ctx, http.MethodPost, "/api/v1/push", p.request, &p.response); err != nil {
		return err
	}
	return expectAll(p.response.Bytes(), "status", p.client.status, len(payloads))
}

func (q *queenClient) Consumer(_ context.Context, i int) (workload.Consumer, error) {
	// The consumers of one pair of group and queue take the brokers in turn, or a queue's pops would all
	// reach one broker whenever the brokers divide the pairs evenly.
	pairs, queue := q.groups()*q.queues(), nthQueue(q.load.QueueOfConsumer(i))
	c := q.balanced(i%pairs+i/pairs).consumer(queue, q.load.PopBatch, q.load.PopPartitions)
	switch {
	case q.load.Defaults:
		c.path = "/api/v1/pop/queue/" + queue + "?wait=true"
	case q.load.Autopilot:
		c.path = popPath(queue) + "&autopilot=true"
	}
	if q.load.AutoAck {
		c.path, c.autoAck = c.path+"&autoAck=true", true
	}
	c.group = nthGroup(q.load.GroupOf(i))
	return c, nil
}

func (q *queenClient) consumer(queue string, batch, partitions int) *queenConsumer {
	return &queenConsumer{client: q, path: fmt.Sprintf("%s&batch=%d&partitions=%d", popPath(queue), batch, partitions), group: groupName, outcome: completed}
}

type queenConsumer struct {
	client   *queenClient
	path     string
	group    string
	autoAck  bool
	outcome  string // the members that tell what became of each message
	response bytes.Buffer
	payloads [][]byte
	ack      []byte // the request that acknowledges payloads
}

func (c *queenConsumer) Receive(ctx context.Context) ([][]byte, error) {
	if err := c.client.call(ctx, http.MethodGet, c.path+"&consumerGroup="+c.group, nil, &c.response); err != nil {
		return nil, err
	}
	c.payloads = c.payloads[:0]
	response := c.response.String()
	lease := gjson.Get(response, "leaseId").Raw
	b := append(c.ack[:0], `{"consumerGroup":"`+c.group+`","acknowledgments":[`...)
	gjson.Get(response, "messages").ForEach(func(_, message gjson.Result) bool {
		b = append(append(b, '{'), c.outcome...)
		b = append(append(b, `,"leaseId":`...), lease...)
		message.ForEach(func(key, value gjson.Result) bool {
			switch key.Str {
			case "data":
				c.payloads = append(c.payloads, []byte(value.Raw))
			case "transactionId", "partitionId":
				b = append(append(b, ','), key.Raw...)
				b = append(append(b, ':'), value.Raw...)
			}
			return true
		})
		b = append(b, "},"...)
		return true
	})
	c.ack = append(b[:len(b)-1], "]}"...)
	return c.payloads, nil
}

func (c *queenConsumer) Ack(ctx context.Context) error {
	if c.autoAck {
		return nil
	}
	if !c.client.load.SingleAck {
		return c.send(ctx, "/api/v1/ack/batch", c.ack, len(c.payloads))
	}
	for _, ack := range gjson.GetBytes(c.ack, "acknowledgments").Array() {
		if err := c.send(ctx, "/api/v1/ack", []byte(`{"consumerGroup":"`+c.group+`",`+ack.Raw[1:]), 1); err != nil {
			return err
		}
	}
	return nil
}

func (c *queenConsumer) send(ctx context.Context, path string, body []byte, acks int) error {
	if err := c.client.call(ctx, http.MethodPost, path, body, &c.response); err != nil {
		return err
	}
	return expectAll(c.response.Bytes(), "success", "true", acks)
}
