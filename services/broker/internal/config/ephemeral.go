package config

import (
	"cmp"
	"net"
	"os"
	"strconv"
)

// Ephemeral holds the limits of ephemeral queues.
type Ephemeral struct {
	// MaxBytes limits the memory of all ephemeral queues on this broker, including overhead.
	MaxBytes int64 `envconfig:"QUEEN_EPHEMERAL_MAX_BYTES" default:"268435456" between:"0,1_099_511_627_776" floor:"1"`
	// QueueMaxBytes and QueueMaxLength are the defaults and the ceilings of a queue's bounds.
	QueueMaxBytes  int64 `envconfig:"QUEEN_EPHEMERAL_QUEUE_MAX_BYTES" default:"16777216" between:"0,1_099_511_627_776" floor:"1"`
	QueueMaxLength int   `envconfig:"QUEEN_EPHEMERAL_QUEUE_MAX_LENGTH" default:"10000" between:"0,1_073_741_824" floor:"1"`
	// LeaseSeconds and RetryLimit are the defaults of a queue's options.
	LeaseSeconds int `envconfig:"QUEEN_EPHEMERAL_LEASE_S" default:"30" between:"0,1_073_741_824" floor:"1" ceiling:"86400"`
	RetryLimit   int `envconfig:"QUEEN_EPHEMERAL_RETRY_LIMIT" default:"5" between:"0,1_073_741_824" floor:"1" ceiling:"1000"`
	// ImplicitIdleS is how long an empty implicit queue outlives its last use. 0 means for ever.
	ImplicitIdleS int `envconfig:"QUEEN_EPHEMERAL_IMPLICIT_IDLE_S" default:"300" between:"0,1_073_741_824"`
	// RequireGrant and ExemptDefault are like those of KV.
	RequireGrant  bool `envconfig:"QUEEN_EPHEMERAL_REQUIRE_GRANT" default:"false"`
	ExemptDefault bool
	// Rate and Burst limit the messages that a tenant pushes to this broker's queues, per second.
	Rate  int `envconfig:"QUEEN_EPHEMERAL_RATE" default:"5000" between:"0,1_073_741_824" floor:"1"`
	Burst int `envconfig:"QUEEN_EPHEMERAL_BURST" default:"10000" between:"0,1_073_741_824" floor:"1"`
}

// OwnerIdentity returns the name by which brokers assign ephemeral queues to this one. It stays the
// same across restarts, which a generated ServerID and a pod's address do not.
func (c *Config) OwnerIdentity() string {
	host, _ := os.Hostname()
	name := cmp.Or(os.Getenv("QUEEN_SERVER_ID"), os.Getenv("HOSTNAME"), host)
	return name + "/" + net.JoinHostPort(c.Mesh.BindAddr, strconv.Itoa(c.Mesh.Port))
}
