package system

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/tests/compare/internal/workload"
)

// webhookTimeout is the default of a webhook's timeoutMs.
const webhookTimeout = 30 * time.Second

// endpoint is a queue with the usual producers, whose messages arrive as signed requests. The load
// must have one consumer, which records them in the order of their arrival.
type endpoint struct {
	workload.Queue
	deliveries[[]byte]
	url string
}

func newEndpoint(q *queenClient) *endpoint {
	e := &endpoint{Queue: q, deliveries: payloadDeliveries(q.load)}
	e.url = q.serve(e.handle)
	return e
}

func (e *endpoint) Consumer(context.Context, int) (workload.Consumer, error) { return e, nil }

// Ack has nothing to do, because the response has acknowledged the message.
func (e *endpoint) Ack(context.Context) error { return nil }

func (e *endpoint) handle(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil || r.Header.Get("Webhook-Signature") != signature(r.Header, body) {
		w.WriteHeader(http.StatusUnauthorized) // the run reports the message as lost
		return
	}
	select {
	case e.in <- body:
		w.WriteHeader(http.StatusNoContent)
	case <-r.Context().Done():
	}
}

// signature returns the Standard Webhooks signature of a request under testKey.
func signature(h http.Header, body []byte) string {
	mac := hmac.New(sha256.New, []byte(testKey))
	mac.Write([]byte(h.Get("Webhook-Id") + "." + h.Get("Webhook-Timestamp") + "."))
	mac.Write(body)
	return "v1," + base64.StdEncoding.EncodeToString(mac.Sum(nil))
}

// serve listens on loopback until the end of the measurement, and returns the URL.
func (q *queenClient) serve(handler http.HandlerFunc) string {
	server := httptest.NewServer(handler)
	q.onStop(func() {
		_ = server.Config.Close() // ends the requests that hang, for which Close would wait
		server.Close()
	})
	return server.URL
}

func (q *queenClient) putWebhook(ctx context.Context, group, format string, args ...any) error {
	return q.call(ctx, http.MethodPut, "/api/v1/webhooks/"+queueName+"/"+group, fmt.Appendf(nil, format, args...), new(bytes.Buffer))
}

// deliverTo creates a webhook for all messages that the group has not consumed.
func (q *queenClient) deliverTo(ctx context.Context, group, address string) error {
	return q.putWebhook(ctx, group, `{"url":%q,"secret":"whsec_%s","concurrency":%d,"subscriptionMode":"all"}`,
		address, base64.StdEncoding.EncodeToString([]byte(testKey)), q.load.Concurrency)
}

// startWebhook has the broker deliver to an endpoint.
func startWebhook(ctx context.Context, q *queenClient) (workload.Queue, error) {
	e := newEndpoint(q)
	return e, q.deliverTo(ctx, groupName, e.url)
}

// startBesideHanging is startWebhook once all requests of another webhook hang. That one gets the
// messages with which the old partitions were created.
func startBesideHanging(ctx context.Context, q *queenClient) (workload.Queue, error) {
	var requests atomic.Int64
	full := make(chan struct{})
	address := q.serve(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body) // only then does the server notice a closed connection
		if requests.Add(1) == int64(q.load.Concurrency) {
			close(full)
		}
		<-r.Context().Done()
	})
	ctx, cancel := context.WithTimeout(ctx, webhookTimeout)
	defer cancel()
	if err := q.deliverTo(ctx, "hanging", address); err != nil {
		return nil, err
	}
	select {
	case <-full:
		return startWebhook(ctx, q)
	case <-ctx.Done():
		return nil, fmt.Errorf("only %d of %d requests hang: %w", requests.Load(), q.load.Concurrency, ctx.Err())
	}
}

// startRelay has an SDK consumer make the requests of a webhook.
func startRelay(ctx context.Context, q *queenClient) (workload.Queue, error) {
	c, err := client.New(client.Config{URLs: q.urls})
	if err != nil {
		return nil, err
	}
	e, transport := newEndpoint(q), &http.Transport{MaxIdleConnsPerHost: q.load.Concurrency, DisableCompression: true}
	consumer, err := client.NewConsumer(c, client.ConsumerConfig{Queue: queueName, Group: groupName, Concurrency: q.load.Concurrency},
		func(ctx context.Context, d *client.Delivery[json.RawMessage]) error {
			return e.post(ctx, transport, d.Message)
		})
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	var consuming sync.WaitGroup
	consuming.Go(func() { _ = consumer.Run(ctx) }) // if it ends early, the run reports lost messages
	q.onStop(func() {
		cancel()
		consuming.Wait()
		c.Close()
		transport.CloseIdleConnections()
	})
	return e, nil
}

// post sends a message to the endpoint as a broker would.
func (e *endpoint) post(ctx context.Context, transport *http.Transport, m *client.Message) error {
	ctx, cancel := context.WithTimeout(ctx, webhookTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, e.url, bytes.NewReader(m.Data))
	if err != nil {
		return err
	}
	req.Header = http.Header{
		"Content-Type":         {"application/json"},
		"Webhook-Id":           {m.ID},
		"Webhook-Timestamp":    {strconv.FormatInt(time.Now().Unix(), 10)},
		"Queen-Queue":          {url.PathEscape(m.Queue)},
		"Queen-Partition":      {url.PathEscape(m.Partition)},
		"Queen-Transaction-Id": {url.PathEscape(m.TransactionID)},
		"Queen-Offset":         {strconv.FormatInt(m.Offset, 10)},
		"Queen-Attempt":        {strconv.Itoa(m.Attempt)},
	}
	req.Header.Set("Webhook-Signature", signature(req.Header, m.Data))
	res, err := transport.RoundTrip(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusNoContent {
		return fmt.Errorf("the endpoint returned %s", res.Status)
	}
	return nil
}
