package store

// PushArrays returns segments as the leading array arguments of a procedure that pushes them, such as log_staged_move_v1.
func PushArrays(segs []PushSegment) []any {
	c := newPushColumns(segs, true)
	return []any{c.tenants, c.queues, c.partitions, c.counts, c.hashes, c.blobs, c.verified, c.pids, c.windows, c.suspectSegs, c.suspectBases}
}

// PushResults decodes the JSON in which such a procedure returns the results for n segments.
func PushResults(text []byte, n int) ([]PushVerdict, error) { return parseResults(text, n) }
