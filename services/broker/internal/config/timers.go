package config

import "time"

// Timers holds the limits on timers.
type Timers struct {
	// MaxPayloadBytes bounds the payload of a timer, counted after base64. The upper bound is the largest
	// message that the default body limit allows.
	MaxPayloadBytes int `envconfig:"QUEEN_TIMERS_MAX_PAYLOAD_BYTES" default:"1048576" between:"1,67_108_864"`
	// MaxHorizonS is how far ahead timers may be scheduled, in seconds: 90 days. The
	// quota of a tenant can only narrow it. The upper bound is a century, which no calculation overflows.
	MaxHorizonS int `envconfig:"QUEEN_TIMERS_MAX_HORIZON_S" default:"7776000" between:"1,3_153_600_000"`
	// MaxOps bounds the operations of one call. The database compares each with all earlier ones, so the
	// upper bound keeps a call short.
	MaxOps int `envconfig:"QUEEN_TIMERS_MAX_OPS_PER_CALL" default:"256" between:"1,1024"`
}

// Horizon is how far ahead timers may be scheduled.
func (t Timers) Horizon() time.Duration { return time.Duration(t.MaxHorizonS) * time.Second }
