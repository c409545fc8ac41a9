package client

// UseOwnGate separates a consumer from the others in the process, whose tests have other fake clocks.
func (c *Consumer) UseOwnGate() { c.gate = newGate() }
