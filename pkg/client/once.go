package client

import (
	"context"
	"errors"
	"fmt"
)

// ErrOutcomeUnknown means that a write may or may not have been applied, and that the SDK did not
// repeat it because it could be applied twice. Read the state to find out.
var ErrOutcomeUnknown = errors.New("the outcome is unknown")

// DoOnce is [Client.Do] for a write that is not idempotent. Its error matches [ErrOutcomeUnknown]
// unless the write has certainly had no effect.
func (c *Client) DoOnce(ctx context.Context, r Request, out any) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	err := c.Do(ctx, r, out)
	if err == nil || errors.Is(err, ErrInvalid) || withoutEffect(err) {
		return err
	}
	// A failed TLS handshake is the one connection error that is not temporary.
	if _, ok := errors.AsType[*ConnectionError](err); ok && !Temporary(err) {
		return err
	}
	return fmt.Errorf("%w: %w", ErrOutcomeUnknown, err)
}
