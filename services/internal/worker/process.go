package worker

import (
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/config"
	"github.com/queenmq/queen/services/internal/crosssite"
)

// Process holds the instance name and the startup and shutdown timeouts.
type Process struct {
	// ServerID names this instance in logs and metrics. It defaults to HOSTNAME, and then to a
	// random name.
	ServerID string `envconfig:"QUEEN_SERVER_ID" alias:"HOSTNAME"`
	// BindAddr is the host of the operations listener, unless its own address has one. The default is loopback.
	BindAddr   string `envconfig:"QUEEN_BIND_ADDR"`
	Sites      crosssite.Config
	BootDBWait time.Duration `envconfig:"QUEEN_BOOT_DB_WAIT_MS" default:"60000" between:"0,86_400_000"`
	// ShutdownTimeout limits the time from the stop signal to process exit.
	ShutdownTimeout time.Duration `envconfig:"QUEEN_SHUTDOWN_TIMEOUT_MS" default:"25000" between:"1,86_400_000"`
}

// Validate checks the address.
func (p Process) Validate() error { return config.CheckBindAddr(p.BindAddr) }

// idDigits is the length of a random instance id, enough to distinguish replicas.
const idDigits = 8

// Identify sets ServerID to a random name if it is empty.
func (p *Process) Identify() {
	if p.ServerID == "" {
		p.ServerID = "queen-" + uuid.NewString()[:idDigits]
	}
}
