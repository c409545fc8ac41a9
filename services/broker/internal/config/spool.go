package config

import (
	"errors"
	"time"

	env "github.com/queenmq/queen/pkg/config"
)

// Spool configures the disk spool.
type Spool struct {
	// Dir is the folder of the spool. Without one there is no spool.
	Dir      string `envconfig:"FILE_BUFFER_DIR"`
	MaxBytes int64  `envconfig:"FILE_BUFFER_MAX_BYTES" default:"1073741824"`
	// Flush is the pause of a drain that is idle or has failed.
	Flush time.Duration `envconfig:"FILE_BUFFER_FLUSH_MS" default:"100"`
	// MaxBatch is the most partitions that one transaction of the drain writes.
	MaxBatch int `envconfig:"FILE_BUFFER_MAX_BATCH" default:"256"`
	// EventsPerFile is the number of messages after which a new file begins.
	EventsPerFile int `envconfig:"FILE_BUFFER_EVENTS_PER_FILE" default:"10000"`
}

// On reports whether the broker has a spool.
func (s Spool) On() bool { return s.Dir != "" }

// Validate checks the bounds of the spool.
func (s Spool) Validate() error {
	return errors.Join(
		env.Between("FILE_BUFFER_MAX_BYTES", s.MaxBytes, 1, maxBytes),
		env.MillisBetween("FILE_BUFFER_FLUSH_MS", s.Flush, time.Millisecond, maxWait),
		env.Between("FILE_BUFFER_MAX_BATCH", s.MaxBatch, 1, maxCount),
		env.Between("FILE_BUFFER_EVENTS_PER_FILE", s.EventsPerFile, 1, maxCount),
	)
}
