package config

import "time"

// Spool configures the disk spool.
type Spool struct {
	// Dir is the folder of the spool. Without one there is no spool.
	Dir      string `envconfig:"FILE_BUFFER_DIR"`
	MaxBytes int64  `envconfig:"FILE_BUFFER_MAX_BYTES" default:"1073741824" between:"1,1_099_511_627_776"`
	// Flush is the pause of a drain that is idle or has failed.
	Flush time.Duration `envconfig:"FILE_BUFFER_FLUSH_MS" default:"100" between:"1,86_400_000"`
	// MaxBatch is the most partitions that one transaction of the drain writes.
	MaxBatch int `envconfig:"FILE_BUFFER_MAX_BATCH" default:"256" between:"1,1_048_576"`
	// EventsPerFile is the number of messages after which a new file begins.
	EventsPerFile int `envconfig:"FILE_BUFFER_EVENTS_PER_FILE" default:"10000" between:"1,1_048_576"`
}

// On reports whether the broker has a spool.
func (s Spool) On() bool { return s.Dir != "" }
