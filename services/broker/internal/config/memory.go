package config

// The fixed terms of the memory formula, which is the chart's queen.memory.
const (
	mebibyte       = 1 << 20
	parkedPopBytes = 8 << 10
	// parkedTLSPopBytes is larger, because a connection with TLS stays with net/http while it waits.
	parkedTLSPopBytes = 96 << 10
	baseBytes         = 192 * mebibyte
	// spoolBytes is for the spool's index of partitions and for one round of its drain.
	spoolBytes = 32 * mebibyte
	// leastPopBytes is room for four of the largest pop responses.
	leastPopBytes = 64 * mebibyte
)

// MemoryBytes is the resident memory that a broker with these settings stays within, while its
// ephemeral queues take the given bytes. The formula counts them as full.
func (c *Config) MemoryBytes(ephemeral int64) int64 {
	caches := (int64(c.Dedup.CacheMB) + int64(c.Acks.RegistryMB) + int64(c.Flow.SegmentCacheMB)) * mebibyte
	inflight := c.Server.MaxInflightBytes
	total := caches + ephemeral + 2*inflight + inflight/8 + int64(c.Flow.MaxParked)*c.ParkedPopBytes() + baseBytes
	if c.Spool.On() {
		total += spoolBytes
	}
	return total
}

// ParkedPopBytes is what the formula allows for each of QUEEN_MAX_PARKED_POPS.
func (c *Config) ParkedPopBytes() int64 {
	if c.TLS.On() {
		return parkedTLSPopBytes
	}
	return parkedPopBytes
}

// SegmentBytes is the budget for large segments that pops read. It is part of the base.
func (*Config) SegmentBytes() int64 { return leastPopBytes }

// ResponseBytes is the budget for all responses. It is part of the base, and grows at the
// expense of ItemBytes.
func (c *Config) ResponseBytes() int64 { return leastPopBytes + c.popShare() }

// ItemBytes is the budget for the work on the items of requests.
func (c *Config) ItemBytes() int64 { return c.Server.MaxInflightBytes - c.popShare() }

// popShare is the part of the formula's second MaxInflightBytes that goes to responses.
func (c *Config) popShare() int64 { return max(c.Server.MaxInflightBytes-leastPopBytes, 0) / 4 * 3 }
