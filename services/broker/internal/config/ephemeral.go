package config

import (
	"cmp"
	"errors"
	"net"
	"os"
	"strconv"
	"strings"

	env "github.com/queenmq/queen/pkg/config"
)

// Ephemeral holds the limits of ephemeral queues.
type Ephemeral struct {
	// MaxBytes limits the memory of all ephemeral queues on this broker, including overhead.
	MaxBytes int64 `envconfig:"QUEEN_EPHEMERAL_MAX_BYTES" default:"268435456"`
	// QueueMaxBytes and QueueMaxLength are the defaults and the ceilings of a queue's bounds.
	QueueMaxBytes  int64 `envconfig:"QUEEN_EPHEMERAL_QUEUE_MAX_BYTES" default:"16777216"`
	QueueMaxLength int   `envconfig:"QUEEN_EPHEMERAL_QUEUE_MAX_LENGTH" default:"10000"`
	// LeaseS and RetryLimit are the defaults of a queue's options.
	LeaseS     int `envconfig:"QUEEN_EPHEMERAL_LEASE_S" default:"30"`
	RetryLimit int `envconfig:"QUEEN_EPHEMERAL_RETRY_LIMIT" default:"5"`
	// ImplicitIdleS is how long an empty implicit queue outlives its last use. 0 means for ever.
	ImplicitIdleS int `envconfig:"QUEEN_EPHEMERAL_IMPLICIT_IDLE_S" default:"300"`
	// RequireGrant and ExemptDefault are like those of KV.
	RequireGrant  bool `envconfig:"QUEEN_EPHEMERAL_REQUIRE_GRANT" default:"false"`
	ExemptDefault bool
	// Rate and Burst limit the messages that a tenant pushes to this broker's queues, per second.
	Rate  int `envconfig:"QUEEN_EPHEMERAL_RATE" default:"5000"`
	Burst int `envconfig:"QUEEN_EPHEMERAL_BURST" default:"10000"`
}

const (
	ephemeralMaxLeaseS     = 86_400
	ephemeralMaxRetryLimit = 1000
	ephemeralMaxCount      = 1 << 30
)

// Validate rejects negative and absurd values. resolve clamps the others.
func (e Ephemeral) Validate() error {
	return errors.Join(
		env.Between("QUEEN_EPHEMERAL_MAX_BYTES", e.MaxBytes, 0, maxBytes),
		env.Between("QUEEN_EPHEMERAL_QUEUE_MAX_BYTES", e.QueueMaxBytes, 0, maxBytes),
		env.Between("QUEEN_EPHEMERAL_QUEUE_MAX_LENGTH", e.QueueMaxLength, 0, ephemeralMaxCount),
		env.Between("QUEEN_EPHEMERAL_LEASE_S", e.LeaseS, 0, ephemeralMaxCount),
		env.Between("QUEEN_EPHEMERAL_RETRY_LIMIT", e.RetryLimit, 0, ephemeralMaxCount),
		env.Between("QUEEN_EPHEMERAL_IMPLICIT_IDLE_S", e.ImplicitIdleS, 0, ephemeralMaxCount),
		env.Between("QUEEN_EPHEMERAL_RATE", e.Rate, 0, ephemeralMaxCount),
		env.Between("QUEEN_EPHEMERAL_BURST", e.Burst, 0, ephemeralMaxCount),
	)
}

// resolve moves each value into its range, and requires grants under tenancy unless
// QUEEN_EPHEMERAL_REQUIRE_GRANT is set.
func (e *Ephemeral) resolve(tenancy bool) {
	e.MaxBytes, e.QueueMaxBytes, e.QueueMaxLength = max(e.MaxBytes, 1), max(e.QueueMaxBytes, 1), max(e.QueueMaxLength, 1)
	e.LeaseS, e.RetryLimit = min(max(e.LeaseS, 1), ephemeralMaxLeaseS), min(max(e.RetryLimit, 1), ephemeralMaxRetryLimit)
	e.Rate, e.Burst = max(e.Rate, 1), max(e.Burst, 1)
	if tenancy && strings.TrimSpace(os.Getenv("QUEEN_EPHEMERAL_REQUIRE_GRANT")) == "" {
		e.RequireGrant, e.ExemptDefault = true, true
	}
}

// OwnerIdentity returns the name by which brokers assign ephemeral queues to this one. It stays the
// same across restarts, which a generated ServerID and a pod's address do not.
func (c *Config) OwnerIdentity() string {
	host, _ := os.Hostname()
	name := cmp.Or(os.Getenv("QUEEN_SERVER_ID"), os.Getenv("HOSTNAME"), host)
	return name + "/" + net.JoinHostPort(c.Mesh.BindAddr, strconv.Itoa(c.Mesh.Port))
}
