package client

// OwnSuspectTurn gives a consumer a turn of its own, because a fake clock stands still while a goroutine
// waits on a channel from outside its test.
func (c *Consumer) OwnSuspectTurn() { c.suspectTurn = make(chan struct{}, 1) }
