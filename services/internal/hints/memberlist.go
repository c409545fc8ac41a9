package hints

import (
	"context"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/memberlist"
	"golang.org/x/time/rate"

	"github.com/queenmq/queen/services/internal/logging"
)

const (
	keyBytes = 32 // AES-256
	// streamTimeout bounds a state exchange with one peer.
	streamTimeout = 2 * time.Second
	// inboundQueue is the number of received messages that memberlist buffers.
	inboundQueue = 4096
	// suspicionSlack multiplies the time that a suspected peer has to respond while no other member
	// has confirmed the suspicion.
	suspicionSlack = 2
	maxIDBytes     = 100
)

// memberlistConfig builds the memberlist configuration.
func (p *Pool) memberlistConfig(ctx context.Context, label string) (*memberlist.Config, error) {
	bind, err := p.bindAddr(ctx)
	if err != nil {
		return nil, err
	}
	c := memberlist.DefaultLANConfig()
	c.Name, c.Label = p.name, label
	c.BindAddr, c.BindPort = bind.String(), p.cfg.Port
	c.AdvertiseAddr, c.AdvertisePort = p.advertise(ctx, bind)
	c.TCPTimeout = streamTimeout
	c.ProbeInterval, c.ProbeTimeout = p.cfg.Heartbeat, p.cfg.Heartbeat/2
	// The failed probe takes one heartbeat, and suspicion takes the rest of DeadThreshold.
	c.SuspicionMult = max(int((p.cfg.DeadThreshold-p.cfg.Heartbeat)/p.cfg.Heartbeat), 1)
	c.SuspicionMaxTimeoutMult = suspicionSlack
	c.GossipInterval = min(c.GossipInterval, p.cfg.Heartbeat)
	c.PushPullInterval = 15 * c.ProbeInterval
	c.UDPBufferSize = maxDatagram
	c.HandoffQueueDepth = inboundQueue
	c.EnableCompression = false // payloads are small, and CPU is the bottleneck
	c.Delegate, c.Events = delegate{p}, events{p}
	c.Logger = log.New(&memberlistLog{log: p.deps.Log, rejected: &p.counts.datagrams[dirRejected], warn: rate.Sometimes{First: 1, Interval: rejectLogInterval}}, "", 0)
	if c.SecretKey, err = hkdf.Key(sha256.New, []byte(p.cfg.Secret.Reveal()), nil, "queen hint pool v1", keyBytes); err != nil {
		return nil, fmt.Errorf("derive the key of the pool: %w", err)
	}
	return c, nil
}

// open binds the port and starts memberlist on it.
func (p *Pool) open(c *memberlist.Config) (*memberlist.Memberlist, error) {
	t, err := listen(net.ParseIP(c.BindAddr), c.BindPort)
	if err != nil {
		return nil, err
	}
	p.calls, p.self = t.calls, net.JoinHostPort(c.AdvertiseAddr, strconv.Itoa(c.AdvertisePort))
	if c.Transport = t; p.wrap != nil {
		c.Transport = p.wrap(t)
	}
	list, err := memberlist.Create(c)
	if err != nil {
		return nil, errors.Join(err, t.Shutdown())
	}
	return list, nil
}

func (p *Pool) bindAddr(ctx context.Context) (net.IP, error) {
	ip, err := lookup(ctx, p.cfg.BindAddr)
	if err != nil {
		return nil, fmt.Errorf("resolve QUEEN_MESH_BIND_ADDR: %w", err)
	}
	return ip, nil
}

// advertise chooses the address to announce to peers. It never fails, because an unreachable
// address only loses hints. The default is the bind address, or an address of this host when bound
// to all interfaces.
func (p *Pool) advertise(ctx context.Context, bind net.IP) (string, int) {
	port := p.cfg.Port
	if p.cfg.AdvertiseHost != "" {
		a := parsePeer(p.cfg.AdvertiseHost, port)
		ip, err := lookup(ctx, a.host)
		if err == nil {
			return ip.String(), a.port
		}
		p.deps.Log.WarnContext(ctx, "advertised address cannot be resolved",
			slog.String(logging.KeyVariable, "QUEEN_MESH_ADVERTISE_HOST"), logging.Err(err))
	}
	if !bind.IsUnspecified() {
		return bind.String(), port
	}
	return hostAddr(ctx).String(), port
}

// nodeMeta is the metadata that memberlist distributes for each member.
type nodeMeta struct {
	Role Role   `json:"role"`
	ID   string `json:"id"`
	// Owner is set while the member offers to own ephemeral queues. See the type Owner.
	Owner string `json:"owner,omitempty"`
	Since int64  `json:"since,omitempty"`
}

// delegate receives messages and describes this member.
type delegate struct{ pool *Pool }

func (d delegate) NodeMeta(limit int) []byte {
	meta, err := json.Marshal(d.pool.meta.Load())
	if err != nil || len(meta) > limit {
		return nil
	}
	return meta
}

// NotifyMsg receives a payload. memberlist owns the buffer.
func (d delegate) NotifyMsg(payload []byte) { d.pool.accept(payload) }

// The pool uses neither gossip broadcasts nor state exchange.

func (delegate) GetBroadcasts(int, int) [][]byte { return nil }
func (delegate) LocalState(bool) []byte          { return nil }
func (delegate) MergeRemoteState([]byte, bool)   {}

// events receives membership changes. memberlist holds its lock during these calls.
type events struct{ pool *Pool }

func (e events) NotifyJoin(n *memberlist.Node)   { e.pool.joined(n) }
func (e events) NotifyUpdate(n *memberlist.Node) { e.pool.joined(n) }
func (e events) NotifyLeave(n *memberlist.Node)  { e.pool.left(n) }

func addressOf(n *memberlist.Node) string {
	return net.JoinHostPort(n.Addr.String(), strconv.Itoa(int(n.Port)))
}

// rejectLogInterval is the minimum time between two log lines about rejected traffic.
const rejectLogInterval = 30 * time.Second

// memberlistLog receives the log output of memberlist. Parsing it is the only way to detect traffic
// from a peer with another secret or from another installation.
type memberlistLog struct {
	log      *slog.Logger
	rejected interface{ Add(int64) int64 }
	warn     rate.Sometimes
}

// Write handles one log line.
func (l *memberlistLog) Write(line []byte) (int, error) {
	text := strings.TrimSpace(string(line))
	ctx := context.Background()
	if rejects(text) {
		l.rejected.Add(1)
		l.warn.Do(func() {
			l.log.WarnContext(ctx, "rejected traffic from outside the hint pool", slog.String(logging.KeyReason, text))
		})
		return len(line), nil
	}
	l.log.DebugContext(ctx, "memberlist", slog.String(logging.KeyLine, text))
	return len(line), nil
}

func rejects(line string) bool {
	// The stream ended before its first byte, for example after an aborted dial.
	if strings.Contains(line, `stream with unacceptable label ""`) {
		return false
	}
	for _, sign := range []string{"unacceptable label", "ecrypt packet failed", "failed to receive:", "label header", "not supported"} {
		if strings.Contains(line, sign) {
			return true
		}
	}
	return false
}
