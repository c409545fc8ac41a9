package system

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"strconv"

	"github.com/tidwall/gjson"

	"github.com/queenmq/queen/services/tests/compare/internal/workload"
)

// sqsQueue is a queue of the SQS API. Like queenClient it writes its JSON by hand. It does not sign
// its requests, because the native rows send no token either.
type sqsQueue struct {
	client *queenClient
	url    string // as JSON
	fifo   bool
}

func (s sqsQueue) Producer(context.Context, int) (workload.Producer, error) {
	return &sqsClient{sqsQueue: s}, nil
}

func (s sqsQueue) Consumer(context.Context, int) (workload.Consumer, error) {
	return &sqsClient{sqsQueue: s}, nil
}

// sqsClient is one producer or consumer. It uses the batch actions unless the load sends single messages.
type sqsClient struct {
	sqsQueue
	request  []byte
	response bytes.Buffer
	payloads [][]byte
	handles  []string // of payloads, as JSON
}

func (c *sqsClient) call(ctx context.Context, action string, body []byte) error {
	c.request = body
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, c.client.sqsURL, bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/x-amz-json-1.0")
	req.Header.Set("X-Amz-Target", "AmazonSQS."+action)
	return c.client.do(req, &c.response)
}

// begin starts a request, up to its second member.
func (c *sqsClient) begin() []byte {
	return append(append(append(c.request[:0], `{"QueueUrl":`...), c.url...), ',')
}

// callFor makes an action for n messages. members appends the parameters of message i.
func (c *sqsClient) callFor(ctx context.Context, action string, n int, members func(b []byte, i int) []byte) error {
	if c.client.load.Batch == 1 {
		return c.call(ctx, action, append(members(c.begin(), 0), '}'))
	}
	b := append(c.begin(), `"Entries":[`...)
	for i := range n {
		b = strconv.AppendInt(append(b, `{"Id":"`...), int64(i), 10)
		b = append(members(append(b, `",`...), i), "},"...)
	}
	if err := c.call(ctx, action+"Batch", append(b[:len(b)-1], "]}"...)); err != nil {
		return err
	}
	if err := expectCount(int(gjson.GetBytes(c.response.Bytes(), "Successful.#").Int()), n); err != nil {
		return fmt.Errorf("%w: %.200s", err, gjson.GetBytes(c.response.Bytes(), "Failed").Raw)
	}
	return nil
}

func (c *sqsClient) Push(ctx context.Context, partition int, payloads [][]byte) error {
	return c.send(ctx, payloads, func(int) int { return partition }, "")
}

// send sends payload i to group(i) of a FIFO queue, or without a group. Each further member starts with a comma.
func (c *sqsClient) send(ctx context.Context, payloads [][]byte, group func(i int) int, members string) error {
	return c.callFor(ctx, "SendMessage", len(payloads), func(b []byte, i int) []byte {
		if c.fifo {
			b = strconv.AppendInt(append(b, `"MessageGroupId":"`+partitionPrefix...), int64(group(i)), 10)
			b = append(appendID(append(b, `","MessageDeduplicationId":"`...), c.client.messages.Add(1)), `",`...)
		}
		return append(gjson.AppendJSONString(append(b, `"MessageBody":`...), string(payloads[i])), members...)
	})
}

func (c *sqsClient) Receive(ctx context.Context) ([][]byte, error) {
	return c.receive(ctx, c.client.load.PopBatch, "")
}

// receive waits for up to n messages. Each further member starts with a comma.
func (c *sqsClient) receive(ctx context.Context, n int, members string) ([][]byte, error) {
	b := strconv.AppendInt(append(c.begin(), `"WaitTimeSeconds":5,"MaxNumberOfMessages":`...), int64(n), 10)
	if err := c.call(ctx, "ReceiveMessage", append(append(b, members...), '}')); err != nil {
		return nil, err
	}
	c.payloads, c.handles = c.payloads[:0], c.handles[:0]
	gjson.Get(c.response.String(), "Messages").ForEach(func(_, message gjson.Result) bool {
		c.payloads, c.handles = append(c.payloads, []byte(message.Get("Body").Str)), append(c.handles, message.Get("ReceiptHandle").Raw)
		return true
	})
	return c.payloads, nil
}

func (c *sqsClient) Ack(ctx context.Context) error {
	return c.callFor(ctx, "DeleteMessage", len(c.handles), func(b []byte, i int) []byte {
		return append(append(b, `"ReceiptHandle":`...), c.handles[i]...)
	})
}
