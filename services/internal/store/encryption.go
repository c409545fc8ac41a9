package store

import (
	"context"

	"github.com/queenmq/queen/services/internal/sqlcall"
)

// EncryptionState describes the use of encryption in the whole installation.
type EncryptionState struct {
	NeededKeys []string // the ids of the keys that stored data is encrypted with, in order
	Queues     int64    // the number of queues and sets of defaults with encryptionEnabled
}

// EncryptionState reads the state with a few index probes per key (encryption_state_v1).
func (s *Store) EncryptionState(ctx context.Context) (state EncryptionState, err error) {
	err = sqlcall.ForAll(s.db).Row(ctx, "read encryption state", `SELECT r_key_ids, r_queues FROM queen.encryption_state_v1()`, nil,
		&state.NeededKeys, &state.Queues)
	return state, err
}
