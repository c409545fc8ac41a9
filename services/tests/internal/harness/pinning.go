package harness

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/stretchr/testify/require"
)

// pins matches the statements after which a pinningProxy no longer shares a session.
var pins = regexp.MustCompile(`(?i)^\s*(SET|PREPARE|DISCARD|DEALLOCATE)\s|set_config|pg_(try_)?advisory_lock`)

// pinningProxy imitates what the documentation of RDS Proxy describes. It shares server sessions between
// transactions until a client changes the state of one, rejects startup options, and drops cancel
// requests. It also makes up the process id, and does not notice a client that leaves during a statement.
type pinningProxy struct {
	url string
	wg  sync.WaitGroup

	mu   sync.Mutex // protects idle
	idle []*pgconn.HijackedConn
}

// StartPinningProxy runs a proxy like RDS Proxy in front of a database until the test ends, and returns
// the environment that makes a service connect through it.
func StartPinningProxy(t testing.TB, db *Database) []string {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	ln, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	p := &pinningProxy{url: db.URL()}
	p.wg.Go(func() {
		for client, err := ln.Accept(); err == nil; client, err = ln.Accept() {
			context.AfterFunc(ctx, func() { _ = client.Close() })
			p.wg.Go(func() {
				defer func() { _ = client.Close() }()
				if p.greet(ctx, client) == nil {
					p.relay(ctx, client)
				}
			})
		}
	})
	t.Cleanup(func() { cancel(); _ = ln.Close(); p.wg.Wait() })
	return []string{"PG_HOST=127.0.0.1", "PG_PORT=" + strconv.Itoa(ln.Addr().(*net.TCPAddr).Port)}
}

// borrow returns the session that was used last, or a new one.
func (p *pinningProxy) borrow(ctx context.Context) (*pgconn.HijackedConn, error) {
	p.mu.Lock()
	if last := len(p.idle) - 1; last >= 0 {
		defer p.mu.Unlock()
		server := p.idle[last]
		p.idle = p.idle[:last]
		return server, nil
	}
	p.mu.Unlock() // so that clients do not wait for each other's new sessions
	conn, err := pgconn.Connect(ctx, p.url)
	if err != nil {
		return nil, err
	}
	socket := conn.Conn()
	context.AfterFunc(ctx, func() { _ = socket.Close() })
	// After a slow write, pgconn may still be reading in the background, and would take the next response.
	if err := conn.SyncConn(ctx); err != nil {
		return nil, err
	}
	return conn.Hijack()
}

func (p *pinningProxy) giveBack(server *pgconn.HijackedConn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.idle = append(p.idle, server)
}

// greet accepts any login.
func (p *pinningProxy) greet(ctx context.Context, client net.Conn) error {
	backend := pgproto3.NewBackend(client, client)
	first, err := backend.ReceiveStartupMessage()
	startup, ok := first.(*pgproto3.StartupMessage)
	if !ok || startup.ProtocolVersion != pgproto3.ProtocolVersion30 {
		return errors.Join(errLost, err)
	}
	for name := range startup.Parameters {
		if name != "user" && name != "database" && name != "application_name" {
			backend.Send(&pgproto3.ErrorResponse{Severity: "FATAL", Code: "0A000", Message: "unsupported option " + name})
			return errors.Join(errLost, backend.Flush())
		}
	}
	server, err := p.borrow(ctx)
	if err != nil {
		return err
	}
	backend.Send(&pgproto3.AuthenticationOk{})
	for name, value := range server.ParameterStatuses {
		backend.Send(&pgproto3.ParameterStatus{Name: name, Value: value})
	}
	p.giveBack(server)
	backend.Send(&pgproto3.BackendKeyData{ProcessID: 1 << 30, SecretKey: make([]byte, 4)})
	backend.Send(&pgproto3.ReadyForQuery{TxStatus: 'I'})
	return backend.Flush()
}

// relay forwards each request and then its response, until either side ends.
func (p *pinningProxy) relay(ctx context.Context, client net.Conn) {
	var server *pgconn.HijackedConn
	defer func() {
		if server != nil {
			_ = server.Conn.Close()
		}
	}()
	for pinned := false; ; {
		request, last, err := readMessages(client, "QSX")
		if err != nil || last[0] == 'X' {
			return
		}
		pinned = pinned || last[0] == 'Q' && pins.Match(last[5:])
		if server == nil {
			if server, err = p.borrow(ctx); err != nil {
				return
			}
		}
		if _, err := server.Conn.Write(request); err != nil {
			return
		}
		response, last, err := readMessages(server.Conn, "Z")
		if err == nil && !pinned && last[5] == 'I' {
			p.giveBack(server)
			server = nil
		}
		if _, lost := client.Write(response); err != nil || lost != nil {
			return
		}
	}
}

// readMessages reads protocol messages up to one of the given kinds. It returns all of them and the last one.
func readMessages(from io.Reader, kinds string) (all, last []byte, err error) {
	for {
		last = make([]byte, 5)
		if _, err := io.ReadFull(from, last); err != nil {
			return all, nil, err
		}
		last = append(last, make([]byte, binary.BigEndian.Uint32(last[1:])-4)...)
		if _, err := io.ReadFull(from, last[5:]); err != nil {
			return all, nil, err
		}
		if all = append(all, last...); strings.IndexByte(kinds, last[0]) >= 0 {
			return all, last, nil
		}
	}
}
