package config

import (
	"cmp"
	"fmt"
	"net/url"
	"strings"

	env "github.com/queenmq/queen/services/internal/config"
	"github.com/queenmq/queen/services/internal/crosssite"
)

// Resolve sets the defaults that depend on authentication.
func (c *Config) Resolve() {
	c.Security.Resolve() // Load resolves nested blocks only afterwards
	c.requireGrants()
	address := env.Loopback
	if c.mayServeNetwork() {
		address = "0.0.0.0"
	}
	c.Server.BindAddr = cmp.Or(strings.TrimSpace(c.Server.BindAddr), address)
	if !env.Given("QUEEN_MESH_BIND_ADDR") {
		c.Mesh.BindAddr = c.Server.BindAddr
	}
}

// mayServeNetwork reports whether the broker or a proxy authenticates clients, or the operator has chosen that nothing does.
func (c *Config) mayServeNetwork() bool {
	return c.Security.Enabled || c.Security.TenantHeader || c.Security.Disabled
}

// CheckAccess returns an error if other machines could use the broker without credentials, and nobody has asked for that.
// It is not part of Validate, because a migration opens no port.
func (c *Config) CheckAccess() error {
	if c.mayServeNetwork() || env.IsLoopback(c.Server.BindAddr) {
		return nil
	}
	return fmt.Errorf("QUEEN_BIND_ADDR=%s serves other machines, so set JWT_SECRET to the output of `openssl rand -hex 32` to require tokens, "+
		"or JWT_ENABLED=false to let anyone who reaches the broker read and delete all messages", c.Server.BindAddr)
}

// APIGuard returns the guard of the API's port against web pages. Tokens need none, because no browser sends them by itself.
func (c *Config) APIGuard() *crosssite.Guard {
	if c.Security.Enabled {
		return nil
	}
	return crosssite.New(c.Server.Sites, env.IsLoopback(c.Server.BindAddr))
}

// SQSGuard is like APIGuard for the SQS port. It also serves the host of the queue URLs.
func (c *Config) SQSGuard() *crosssite.Guard {
	if c.SQS.KeysFile != "" {
		return nil
	}
	sites, onLoopback := c.Server.Sites, env.IsLoopback(c.Server.BindAddr)
	if u, err := url.Parse(c.SQS.URL); err == nil && (onLoopback || sites.Hosts != "") {
		sites.Hosts += "," + u.Hostname()
	}
	return crosssite.New(sites, onLoopback)
}
