package worker

import (
	"errors"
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
	BootDBWait time.Duration `envconfig:"QUEEN_BOOT_DB_WAIT_MS" default:"60000"`
	// ShutdownTimeout limits the time from the stop signal to process exit.
	ShutdownTimeout time.Duration `envconfig:"QUEEN_SHUTDOWN_TIMEOUT_MS" default:"25000"`
}

const maxWait = 24 * time.Hour

// Validate checks the address and the bounds of the timeouts.
func (p Process) Validate() error {
	return errors.Join(
		config.CheckBindAddr(p.BindAddr),
		config.MillisBetween("QUEEN_BOOT_DB_WAIT_MS", p.BootDBWait, 0, maxWait),
		config.MillisBetween("QUEEN_SHUTDOWN_TIMEOUT_MS", p.ShutdownTimeout, time.Millisecond, maxWait),
	)
}

// idDigits is the length of a random instance id, enough to distinguish replicas.
const idDigits = 8

// Identify sets ServerID to a random name if it is empty.
func (p *Process) Identify() {
	if p.ServerID == "" {
		p.ServerID = "queen-" + uuid.NewString()[:idDigits]
	}
}
