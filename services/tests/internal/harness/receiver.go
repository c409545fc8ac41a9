package harness

import (
	"cmp"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/freeport"
)

// Receiver is an endpoint for webhooks. It listens on loopback and records every complete request.
type Receiver struct {
	// URL is its base address. It serves every path.
	URL string

	mu         sync.Mutex // protects the fields below, and is held while reply runs
	reply      func(Delivery) Reply
	deliveries []Delivery
	open, peak int
}

// Delivery is one request to a Receiver.
type Delivery struct {
	// Index is the number of requests that arrived before it.
	Index       int
	Method, URI string
	Header      http.Header
	Body        string
	// Partition, Offset and Attempt are the values of Queen's headers.
	Partition       string
	Offset, Attempt int
	// Ended is just before the response was written. It is zero while the request is open.
	Began, Ended time.Time
	// Status is 0 while the request is open, and after a reset or a cancellation.
	Status int
	// Cancelled is set if the sender closed the connection before the response.
	Cancelled bool
}

// Succeeded reports whether the request got a 2xx.
func (d Delivery) Succeeded() bool { return d.Status/100 == 2 }

// Reply says how a Receiver responds. The zero value is an immediate 200.
type Reply struct {
	Status int
	Header http.Header
	Body   string
	// Until holds the response back until the channel is closed, and Delay for a further time.
	Until <-chan struct{}
	Delay time.Duration
	// Reset resets the connection instead of responding.
	Reset bool
}

// Hang leaves every request without a response.
func Hang(Delivery) Reply { return Reply{Until: make(chan struct{})} }

// StartReceiver runs a receiver until the test ends. See SetReply for reply.
func StartReceiver(t testing.TB, reply func(Delivery) Reply) *Receiver {
	t.Helper()
	r := &Receiver{reply: reply}
	// A webhook can outlive its receiver, so the port must not go to another listener.
	port, err := freeport.Reserve()
	require.NoError(t, err)
	ln, err := new(net.ListenConfig).Listen(t.Context(), "tcp", freeport.Address(port))
	require.NoError(t, err)
	server := &httptest.Server{Listener: ln, Config: &http.Server{Handler: http.HandlerFunc(r.serve), ReadHeaderTimeout: requestTimeout}}
	server.Start()
	t.Cleanup(func() {
		_ = server.Config.Close() // ends the open requests, for which Close would wait
		server.Close()
	})
	r.URL = server.URL
	return r
}

// SetReply decides the responses to later requests. Calls of reply do not overlap, and must neither
// block nor use the receiver. With nil, every request gets a 200.
func (r *Receiver) SetReply(reply func(Delivery) Reply) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.reply = reply
}

// Deliveries returns the requests so far, in the order of their arrival.
func (r *Receiver) Deliveries() []Delivery {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.deliveries)
}

// Await waits until at least n requests have arrived, and returns all of them.
func (r *Receiver) Await(t testing.TB, n int) []Delivery {
	t.Helper()
	Eventually(t, requestTimeout, strconv.Itoa(n)+" requests arrive", func() bool { return len(r.Deliveries()) >= n })
	return r.Deliveries()
}

// AwaitInOrder waits until n different messages have succeeded. It requires that none arrived before
// its predecessor in the partition had succeeded.
func (r *Receiver) AwaitInOrder(t testing.TB, n int) {
	t.Helper()
	type address struct {
		partition string
		offset    int
	}
	// The limit allows for the leases of a killed broker to expire.
	Eventually(t, 2*requestTimeout, strconv.Itoa(n)+" messages succeed", func() bool {
		succeeded := map[address]time.Time{}
		for _, d := range r.Deliveries() {
			if at, ok := succeeded[address{d.Partition, d.Offset - 1}]; d.Offset > 0 && (!ok || at.After(d.Began)) {
				t.Fatalf("offset %d of partition %s arrived before its predecessor had succeeded", d.Offset, d.Partition)
			}
			own := address{d.Partition, d.Offset}
			if at, ok := succeeded[own]; d.Succeeded() && (!ok || d.Ended.Before(at)) {
				succeeded[own] = d.Ended
			}
		}
		return len(succeeded) >= n
	})
}

// Open returns the number of requests that wait for their response.
func (r *Receiver) Open() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.open
}

// Peak returns the highest value that Open has had.
func (r *Receiver) Peak() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.peak
}

func (r *Receiver) serve(w http.ResponseWriter, req *http.Request) {
	body, err := io.ReadAll(req.Body)
	if err != nil {
		resetConnection(w)
		return
	}
	index, reply := r.begin(req, string(body))
	if cancelled := !reply.wait(req.Context().Done()); cancelled || reply.Reset {
		r.end(index, 0, cancelled)
		resetConnection(w)
		return
	}
	status := cmp.Or(reply.Status, http.StatusOK)
	r.end(index, status, false)
	maps.Copy(w.Header(), reply.Header)
	w.WriteHeader(status)
	_, _ = io.WriteString(w, reply.Body)
}

func (r *Receiver) begin(req *http.Request, body string) (index int, reply Reply) {
	d := Delivery{Method: req.Method, URI: req.RequestURI, Header: req.Header, Body: body, Partition: req.Header.Get("Queen-Partition")}
	d.Offset, _ = strconv.Atoi(req.Header.Get("Queen-Offset"))
	d.Attempt, _ = strconv.Atoi(req.Header.Get("Queen-Attempt"))
	r.mu.Lock()
	defer r.mu.Unlock()
	d.Index, d.Began = len(r.deliveries), time.Now()
	r.deliveries = append(r.deliveries, d)
	r.open++
	r.peak = max(r.peak, r.open)
	if r.reply != nil {
		reply = r.reply(d)
	}
	return d.Index, reply
}

func (r *Receiver) end(index, status int, cancelled bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	d := &r.deliveries[index]
	d.Ended, d.Status, d.Cancelled = time.Now(), status, cancelled
	r.open--
}

// wait reports whether the response became due before the request was cancelled.
func (r Reply) wait(cancelled <-chan struct{}) bool {
	if r.Until != nil {
		select {
		case <-r.Until:
		case <-cancelled:
			return false
		}
	}
	select {
	case <-time.After(r.Delay):
		return true
	case <-cancelled:
		return false
	}
}

func resetConnection(w http.ResponseWriter) {
	conn, _, _ := http.NewResponseController(w).Hijack()
	if tcp, ok := conn.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0)
		_ = tcp.Close()
	}
}
