package config

import "github.com/queenmq/queen/pkg/rates"

// Rates configures the periodic statistics in the log.
type Rates struct {
	rates.Config
	// TopQueues is how many of the busiest queues get a line of their own.
	TopQueues int `envconfig:"QUEEN_LOG_TOPN_QUEUES" default:"10" between:"0,10000" floor:"1"`
}
