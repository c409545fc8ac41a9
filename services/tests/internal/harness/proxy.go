package harness

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

// Proxy is a TCP proxy between services and PostgreSQL that injects failures. It forwards bytes
// unchanged, and parses them only for DropResponse and the Hold methods.
type Proxy struct {
	ln     net.Listener
	target string
	wg     sync.WaitGroup
	// admit is set if the target is not PostgreSQL. It decides on a connection by its first byte.
	admit func(first byte) bool

	mu     sync.Mutex // protects target and the fields below
	state  proxyState
	opened chan struct{} // closed while bytes flow
	links  map[*link]bool
	armed  []*rule
	sent   map[string]int // how often each statement was run
	taken  int
}

type proxyState int

const (
	forwarding proxyState = iota
	stalled               // no bytes are forwarded, as when packets are dropped
	rejecting             // connections are reset
	closed
)

// rule says what to do with the next statement whose text contains sql.
type rule struct {
	sql    string
	do     action
	caught chan struct{} // closed when the rule has been applied
	free   chan struct{} // closed to release what is held
	done   chan struct{} // see Held.Done
}

type action int

const (
	dropResponse action = iota
	holdStatement
	holdResponse
	delayStatement
)

// Held is a statement or a response that the proxy holds back.
type Held struct {
	// Caught is closed once the proxy is holding it.
	Caught <-chan struct{}
	// Done is closed once the server has ended the transaction of a released statement, or the
	// connection has ended.
	Done <-chan struct{}

	free func()
}

// Release lets it pass, now or as soon as it is caught.
func (h *Held) Release() { h.free() }

// NewProxy runs a proxy to the server of a database until the test ends. A service uses it if its
// PG_HOST and PG_PORT point to Addr.
func NewProxy(t testing.TB, db *Database) *Proxy {
	t.Helper()
	p, err := newProxy(t.Context(), "127.0.0.1:0", db.address, nil)
	require.NoError(t, err)
	t.Cleanup(p.Close)
	return p
}

func newProxy(ctx context.Context, address, target string, admit func(byte) bool) (*Proxy, error) {
	var lc net.ListenConfig
	ln, err := lc.Listen(ctx, "tcp", address)
	if err != nil {
		return nil, fmt.Errorf("open the proxy: %w", err)
	}
	p := &Proxy{ln: ln, target: target, admit: admit, opened: make(chan struct{}), links: map[*link]bool{}}
	close(p.opened)
	p.wg.Go(p.accept)
	return p, nil
}

// Addr returns the address that the proxy listens on.
func (p *Proxy) Addr() string { return p.ln.Addr().String() }

// Env returns the settings that make a service connect through the proxy.
func (p *Proxy) Env() []string {
	host, port, _ := strings.Cut(p.Addr(), ":")
	return []string{"PG_HOST=" + host, "PG_PORT=" + port}
}

// Stall stops forwarding in both directions. Connections stay open, and new ones are accepted but
// get no response.
func (p *Proxy) Stall() { p.become(stalled) }

// Cut resets every connection, and each new one, until Heal.
func (p *Proxy) Cut() {
	p.become(rejecting)
	p.reset()
}

// Heal resumes forwarding. Bytes held back by a stall are delivered, as after a retransmission.
func (p *Proxy) Heal() { p.become(forwarding) }

// Move sends new connections to another server, as a failover does. Open connections are not moved.
func (p *Proxy) Move(target string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.target = target
}

func (p *Proxy) address() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.target
}

// Close stops the proxy and closes its connections.
func (p *Proxy) Close() {
	p.become(closed)
	_ = p.ln.Close()
	p.reset()
	p.wg.Wait()
}

// Open returns the number of open connections.
func (p *Proxy) Open() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.links)
}

// Taken returns the number of connections accepted so far, including those that were reset.
func (p *Proxy) Taken() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.taken
}

// Count returns how many statements have been sent that contain one of the texts.
func (p *Proxy) Count(texts ...string) (n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for sql, times := range p.sent {
		if slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(sql, text) }) {
			n += times
		}
	}
	return n
}

// DropResponse waits for the next statement whose text contains sql, and cuts its connection
// instead of forwarding the response. The statement has then committed without its client knowing.
// The returned channel is closed at that moment.
func (p *Proxy) DropResponse(sql string) <-chan struct{} { return p.arm(sql, dropResponse).caught }

// HoldStatement holds back the next statement whose text contains sql. Until Release, its client
// waits and the server has not seen it.
func (p *Proxy) HoldStatement(sql string) *Held { return p.hold(sql, holdStatement) }

// HoldResponse holds back the response to the next statement whose text contains sql. The statement
// has committed, and its client waits until Release.
func (p *Proxy) HoldResponse(sql string) *Held { return p.hold(sql, holdResponse) }

// DelayStatement is like HoldStatement, but cuts the connection to the client at once. Release then sends
// the server a statement that its client has given up.
func (p *Proxy) DelayStatement(sql string) *Held { return p.hold(sql, delayStatement) }

func (p *Proxy) hold(sql string, do action) *Held {
	o := p.arm(sql, do)
	return &Held{Caught: o.caught, Done: o.done, free: sync.OnceFunc(func() { close(o.free) })}
}

func (p *Proxy) arm(sql string, do action) *rule {
	p.mu.Lock()
	defer p.mu.Unlock()
	o := &rule{sql: sql, do: do, caught: make(chan struct{}), free: make(chan struct{}), done: make(chan struct{})}
	p.armed = append(p.armed, o)
	return o
}

func (p *Proxy) become(s proxyState) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.state == stalled && s != stalled {
		close(p.opened)
	}
	if s == stalled && p.state != stalled {
		p.opened = make(chan struct{})
	}
	p.state = s
}

// reset ends all connections with a RST on both sides.
func (p *Proxy) reset() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for l := range p.links {
		l.reset()
	}
}

// pass waits until bytes may be forwarded. It returns false if the connection must end instead.
func (p *Proxy) pass() bool {
	p.mu.Lock()
	opened := p.opened
	p.mu.Unlock()
	<-opened
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.state == forwarding || p.state == stalled
}

func (p *Proxy) accept() {
	for {
		conn, err := p.ln.Accept()
		if err != nil {
			return
		}
		p.mu.Lock()
		p.taken++
		p.mu.Unlock()
		p.wg.Go(func() { p.serve(conn) })
	}
}

func (p *Proxy) serve(client net.Conn) {
	l := &link{proxy: p, client: client, statements: map[string]string{}, ended: make(chan struct{})}
	defer l.reset()
	if !p.pass() {
		return
	}
	server, err := new(net.Dialer).DialContext(context.Background(), "tcp", p.address())
	if err != nil {
		return
	}
	l.server = server
	if !p.enter(l) {
		return
	}
	defer p.leave(l)
	var wg sync.WaitGroup
	wg.Go(func() { l.copy(l.server, l.client, l.fromClient) })
	wg.Go(func() { l.copy(l.client, l.server, l.fromServer) })
	wg.Wait()
	if l.late != nil {
		close(l.late.done)
	}
}

func (p *Proxy) enter(l *link) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.state == closed || p.state == rejecting {
		return false
	}
	p.links[l] = true
	return true
}

func (p *Proxy) leave(l *link) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.links, l)
}

// link is one connection through the proxy.
type link struct {
	proxy          *Proxy
	client, server net.Conn

	in         frontend          // what the client has sent so far
	statements map[string]string // name -> SQL text
	ended      chan struct{}
	end        sync.Once

	mu      sync.Mutex // protects the fields below; taken after Proxy.mu
	waiting *rule      // the rule for the response in progress
	held    []byte     // the part of that response received so far
	late    *rule      // the rule of a held statement whose transaction has not ended
}

func (l *link) reset() {
	l.end.Do(func() { close(l.ended) })
	for _, c := range []net.Conn{l.client, l.server} {
		if tcp, ok := c.(*net.TCPConn); ok {
			_ = tcp.SetLinger(0)
			_ = tcp.Close()
		}
	}
}

// copy forwards one direction until either side closes. see returns the part of a chunk to forward,
// or an error to end the connection.
func (l *link) copy(dst, src net.Conn, see func([]byte) ([]byte, error)) {
	defer l.reset()
	buffer := make([]byte, 32<<10)
	for {
		n, err := src.Read(buffer)
		if n > 0 {
			if !l.proxy.pass() {
				return
			}
			chunk, lost := see(buffer[:n])
			if lost != nil {
				return
			}
			if _, err := dst.Write(chunk); err != nil {
				return
			}
		}
		if err != nil {
			l.proxy.pass() // a stall also delays the close
			return
		}
	}
}

// fromClient inspects what the client sends. A Bind of a statement that matches a rule applies that
// rule.
func (l *link) fromClient(chunk []byte) ([]byte, error) {
	if admit := l.proxy.admit; admit != nil {
		if l.in.started = l.in.started || admit(chunk[0]); !l.in.started {
			return nil, errLost
		}
		return chunk, nil
	}
	var held *rule
	match := func(sql string) {
		if o := l.match(sql); o != nil {
			held = o
		}
	}
	l.in.feed(chunk, func(kind byte, body []byte) {
		switch kind {
		case 'P': // Parse: name, text
			name, rest, _ := strings.Cut(string(body), "\x00")
			text, _, _ := strings.Cut(rest, "\x00")
			l.statements[name] = text
		case 'B': // Bind: portal, statement name
			_, rest, _ := strings.Cut(string(body), "\x00")
			name, _, _ := strings.Cut(rest, "\x00")
			match(l.statements[name])
		case 'Q': // simple query
			match(string(body))
		}
	})
	if held != nil && held.do == delayStatement {
		l.sendLate(held, chunk)
		return nil, errLost
	}
	if held != nil && !l.keep(held) {
		return nil, errLost
	}
	return chunk, nil
}

// sendLate closes the client's side, and sends its statement once the rule is released.
func (l *link) sendLate(o *rule, chunk []byte) {
	_ = l.client.Close()
	if !l.keep(o) {
		return
	}
	if _, err := l.server.Write(chunk); err == nil {
		<-l.ended // forwarding the response fails, which ends the link
	}
}

// keep waits until the rule is released. It returns false if the connection ends first.
func (l *link) keep(o *rule) bool {
	close(o.caught)
	select {
	case <-o.free:
		return true
	case <-l.ended:
		return false
	}
}

// match consumes the first rule that matches a statement. It returns the rule if the statement
// itself must be held, and otherwise saves it for the response.
func (l *link) match(sql string) *rule {
	p := l.proxy
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.sent == nil {
		p.sent = map[string]int{}
	}
	p.sent[sql]++
	i := slices.IndexFunc(p.armed, func(o *rule) bool { return strings.Contains(sql, o.sql) })
	if i < 0 {
		return nil
	}
	o := p.armed[i]
	p.armed = slices.Delete(p.armed, i, i+1)
	l.mu.Lock()
	defer l.mu.Unlock()
	if o.do == holdStatement || o.do == delayStatement {
		l.late = o
		return o
	}
	l.waiting = o
	return nil
}

var errLost = errors.New("the response was dropped")

// fromServer buffers the response to a matched statement until the server reports that it is idle
// outside a transaction, which means that it has committed.
func (l *link) fromServer(chunk []byte) ([]byte, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	const ready = "Z\x00\x00\x00\x05" // ReadyForQuery, followed by the transaction status
	if l.late != nil && strings.HasSuffix(string(chunk), ready+"I") {
		close(l.late.done)
		l.late = nil
	}
	if l.waiting == nil {
		return chunk, nil
	}
	l.held = append(l.held, chunk...)
	text := string(l.held)
	switch {
	case strings.HasSuffix(text, ready+"I"):
		return l.applyRule()
	case strings.HasSuffix(text, ready+"T"), strings.HasSuffix(text, ready+"E"):
		out := l.held
		l.held = nil
		return out, nil
	}
	return nil, nil
}

// applyRule drops or holds a complete response. The caller holds l.mu.
func (l *link) applyRule() ([]byte, error) {
	o, out := l.waiting, l.held
	l.waiting, l.held = nil, nil
	if o.do == dropResponse {
		close(o.caught)
		return nil, errLost
	}
	l.mu.Unlock() // the client may send more meanwhile
	kept := l.keep(o)
	l.mu.Lock()
	if !kept {
		return nil, errLost
	}
	return out, nil
}

// frontend splits the client's byte stream into protocol messages.
type frontend struct {
	started bool // the startup message, which has no type byte, has been read
	rest    []byte
}

// feed calls see for every complete message.
func (f *frontend) feed(chunk []byte, see func(kind byte, body []byte)) {
	f.rest = append(f.rest, chunk...)
	for {
		head := 0
		if f.started {
			head = 1
		}
		if len(f.rest) < head+4 {
			return
		}
		n := int(f.rest[head])<<24 | int(f.rest[head+1])<<16 | int(f.rest[head+2])<<8 | int(f.rest[head+3])
		if len(f.rest) < head+n {
			return
		}
		if f.started {
			see(f.rest[0], f.rest[head+4:head+n])
		}
		f.started = true
		f.rest = f.rest[head+n:]
	}
}
