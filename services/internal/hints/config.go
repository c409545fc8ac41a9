package hints

import (
	"errors"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/queenmq/queen/services/internal/config"
)

// Config holds the mesh settings, which are the same for every service.
type Config struct {
	// Enabled set to false turns the mesh off. It is also off if Peers is empty.
	Enabled bool `envconfig:"QUEEN_SYNC_ENABLED" default:"true"`
	// Peers is a comma-separated list of host or host:port. A name may resolve to many addresses,
	// including that of this process.
	Peers string `envconfig:"QUEEN_MESH_PEERS" alias:"QUEEN_UDP_PEERS"`
	// Port is the local TCP and UDP port, and the default port of peers.
	Port     int    `envconfig:"QUEEN_MESH_PORT" alias:"QUEEN_UDP_NOTIFY_PORT" default:"6633" between:"1,65535"`
	BindAddr string `envconfig:"QUEEN_MESH_BIND_ADDR" alias:"QUEEN_BIND_ADDR" default:"0.0.0.0"`
	// AdvertiseHost (host or host:port) is the address that peers use to reach this process. Set it
	// if that differs from the bind address and the host name's address.
	AdvertiseHost string `envconfig:"QUEEN_MESH_ADVERTISE_HOST"`
	// Secret encrypts the traffic and must be the same on all members.
	Secret config.Secret `envconfig:"QUEEN_SYNC_SECRET"`
	// Heartbeat is the interval between probes of a peer. DeadThreshold is roughly how long a peer
	// may be silent before it is considered dead.
	Heartbeat     time.Duration `envconfig:"QUEEN_SYNC_HEARTBEAT_MS" default:"1000" between:"10,60_000"`
	DeadThreshold time.Duration `envconfig:"QUEEN_SYNC_DEAD_THRESHOLD_MS" default:"5000" between:"10,3_600_000"`
}

// On reports whether the mesh is enabled and has peers.
func (c Config) On() bool { return c.Enabled && len(c.peers()) > 0 }

// Validate checks the addresses, and that a mesh has a secret.
func (c Config) Validate() error {
	var problems []error
	if c.On() && strings.TrimSpace(c.Secret.Reveal()) == "" {
		problems = append(problems, errors.New("QUEEN_MESH_PEERS needs QUEEN_SYNC_SECRET: give all brokers and sweepers the same output of "+
			"`openssl rand -hex 32`, or set QUEEN_SYNC_ENABLED=false to run without a mesh"))
	}
	if c.DeadThreshold < 2*c.Heartbeat {
		problems = append(problems, &config.ValueError{
			Name: "QUEEN_SYNC_DEAD_THRESHOLD_MS", Value: strconv.FormatInt(c.DeadThreshold.Milliseconds(), 10),
			Allowed: "at least twice QUEEN_SYNC_HEARTBEAT_MS (" + strconv.FormatInt(c.Heartbeat.Milliseconds(), 10) + ")",
		})
	}
	for _, p := range c.peers() {
		if !p.valid() {
			problems = append(problems, &config.ValueError{
				Name: "QUEEN_MESH_PEERS", Value: p.entry, Allowed: "a comma separated list of host or host:port, with ports from 1 to 65535,",
			})
		}
	}
	if c.On() && !isHost(c.BindAddr) { // the value may be inherited from the client listener, which validates it separately
		problems = append(problems, &config.ValueError{
			Name: "QUEEN_MESH_BIND_ADDR", Value: c.BindAddr, Allowed: "a host name or an IP address without a port (the port is QUEEN_MESH_PORT)",
		})
	}
	if a := c.AdvertiseHost; a != "" && !parsePeer(a, c.Port).valid() {
		problems = append(problems, &config.ValueError{Name: "QUEEN_MESH_ADVERTISE_HOST", Value: a, Allowed: "host or host:port, with a port from 1 to 65535,"})
	}
	return errors.Join(problems...)
}

const maxPort = 65535

// isHost accepts a name, an IPv4 address or a bare IPv6 one.
func isHost(s string) bool {
	if strings.Contains(s, ":") {
		return net.ParseIP(strings.Split(s, "%")[0]) != nil
	}
	return s != "" && !strings.ContainsAny(s, "/[]@\\\"' \t\r\n\x00")
}

// peer is one entry of the list of peers.
type peer struct {
	host string
	port int
	// entry is the text, without a scheme and a path. badPort means that its port is no number from 1 to maxPort.
	entry   string
	badPort bool
}

func (p peer) valid() bool { return isHost(p.host) && !p.badPort }

func (c Config) peers() []peer {
	var list []peer
	for entry := range strings.SplitSeq(c.Peers, ",") {
		if entry = strings.TrimSpace(entry); entry != "" {
			list = append(list, parsePeer(entry, c.Port))
		}
	}
	return list
}

// parsePeer strips a scheme and a path, which the peer lists of the original Queen have. port is the default.
func parsePeer(entry string, port int) peer {
	if _, rest, ok := strings.Cut(entry, "://"); ok {
		entry = rest
	}
	entry, _, _ = strings.Cut(entry, "/")
	entry = strings.TrimSpace(entry)
	if net.ParseIP(strings.Split(entry, "%")[0]) != nil { // a bare IPv6 address contains colons
		return peer{host: entry, port: port, entry: entry}
	}
	i := strings.LastIndexByte(entry, ':')
	if i < 0 || strings.HasSuffix(entry, "]") {
		return peer{host: strings.Trim(entry, "[]"), port: port, entry: entry}
	}
	port, err := strconv.Atoi(strings.TrimSpace(entry[i+1:]))
	return peer{host: strings.Trim(strings.TrimSpace(entry[:i]), "[]"), port: port, entry: entry, badPort: err != nil || port < 1 || port > maxPort}
}
