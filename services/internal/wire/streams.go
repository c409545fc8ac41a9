package wire

import (
	"errors"
)

// CodeStateTooLarge is the code of ErrStateTooLarge in a response.
const CodeStateTooLarge = "state_too_large"

// ErrStateTooLarge rejects a state read or a cycle that exceeds MaxStateBytes.
var ErrStateTooLarge = errors.New("one read or cycle may hold 16 MiB of state, and a row counts as at least 64 bytes; " +
	"narrow the read with keys or key_prefix, or write less in one cycle")
