package config

import (
	"errors"

	env "github.com/queenmq/queen/pkg/config"
	"github.com/queenmq/queen/pkg/rates"
)

// Rates configures the periodic statistics in the log.
type Rates struct {
	rates.Config
	// TopQueues is how many of the busiest queues get a line of their own.
	TopQueues int `envconfig:"QUEEN_LOG_TOPN_QUEUES" default:"10"`
}

const (
	leastTopQueues = 1
	maxTopQueues   = 10_000
)

// Validate checks the upper bounds. Values below the minimum are raised to it.
func (r Rates) Validate() error {
	return errors.Join(r.Config.Validate(), env.Between("QUEEN_LOG_TOPN_QUEUES", r.TopQueues, 0, maxTopQueues))
}

func (r *Rates) clamp() {
	r.Every, r.TopQueues = max(r.Every, rates.EveryFloor), max(r.TopQueues, leastTopQueues)
}
