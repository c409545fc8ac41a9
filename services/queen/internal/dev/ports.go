package dev

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"

	"github.com/queenmq/queen/services/internal/freeport"
	"github.com/queenmq/queen/services/internal/pglocal"
)

// port is a listening port on loopback.
type port struct {
	setting string // the variable or flag that sets it
	number  int
	fixed   bool // must not be replaced by a free port
}

func (p port) address() string { return freeport.Address(p.number) }

// defaultsLock is a UDP address that no service uses. The `queen dev` that binds it may use the
// default ports. Without it, two that start together would both find those ports free.
const defaultsLock = "127.0.0.1:6640"

// lockDefaultPorts reports whether this process may use the default ports until it calls release.
func lockDefaultPorts(ctx context.Context) (locked bool, release func()) {
	conn, err := new(net.ListenConfig).ListenPacket(ctx, "udp", defaultsLock)
	if err != nil {
		return false, func() {}
	}
	return true, func() { _ = conn.Close() }
}

// choosePorts checks that the fixed ports are free, and replaces the other ports if they are taken.
// A second `queen dev` therefore needs only its own --dir and --port. Unless mayUseDefaults is set,
// it replaces them even if they are free.
func (c *config) choosePorts(mayUseDefaults bool) error {
	ports := []*port{&c.api, &c.brokerOps, &c.maintainerOps, &c.sweeperOps, &c.brokerMesh, &c.sweeperMesh}
	if c.sqs.number != 0 {
		ports = append(ports, &c.sqs)
	}
	used := map[int]string{}
	for _, p := range ports {
		if !p.fixed {
			continue
		}
		if other, ok := used[p.number]; ok {
			return fmt.Errorf("%s and %s are both %d; they need different ports", other, p.setting, p.number)
		}
		if err := freeport.Try(p.number); err != nil {
			return fmt.Errorf("cannot listen on port %d (%w); choose another one with %s=NUMBER", p.number, err, p.setting)
		}
		used[p.number] = p.setting
	}
	for _, p := range ports {
		if p.fixed || mayUseDefaults && used[p.number] == "" && freeport.Try(p.number) == nil {
			continue
		}
		var err error
		if p.number, err = freeport.Reserve(); err != nil {
			return err
		}
	}
	return nil
}

// startOnLastPort starts PostgreSQL on the port in the file if that is free, so that an application's
// connection string outlasts a restart. It writes the port that it took to the file.
func startOnLastPort(ctx context.Context, options pglocal.Options, file string) (*pglocal.Server, error) {
	text, _ := os.ReadFile(file) // The first run has none.
	if last, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 16); err == nil {
		options.Port = int(last)
	}
	pg, err := pglocal.Start(ctx, options)
	if errors.Is(err, pglocal.ErrPortTaken) {
		options.Port = 0
		pg, err = pglocal.Start(ctx, options)
	}
	if err != nil {
		return nil, err
	}
	if err := os.WriteFile(file, fmt.Appendln(nil, pg.Port()), 0o644); err != nil {
		options.Logf("the next run will use another port: %v", err)
	}
	return pg, nil
}
