package store

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/queenmq/queen/services/internal/envelope"
	"github.com/queenmq/queen/services/internal/pgdb"
)

// The SQLSTATEs of invariant encryption-in-sql.
const (
	codeMustEncrypt = "QE001"
	codeMissingKey  = "QE002"
)

// keyring returns the keys that the store's sessions declare. It may be nil.
func (s *Store) keyring() *envelope.Keyring {
	if db, ok := s.db.(*pgdb.DB); ok && db != nil {
		return db.Keys()
	}
	return nil
}

// MustEncrypt reports whether a write was rolled back because it has a payload in the clear for a
// queue that encrypts. The caller encrypts the payload and tries again.
func MustEncrypt(err error) bool {
	pg, ok := errors.AsType[*pgconn.PgError](err)
	return ok && pg.Code == codeMustEncrypt
}

// MissingKey reports whether a call was rolled back because this process lacks an encryption key.
// The text names the key or the variable, and is meant for clients.
func MissingKey(err error) (text string, ok bool) {
	pg, ok := errors.AsType[*pgconn.PgError](err)
	if !ok || pg.Code != codeMissingKey {
		return "", false
	}
	return pg.Message, true
}

// EncryptionState describes the use of encryption in the whole installation.
type EncryptionState struct {
	NeededKeys []string // the ids of the keys that stored data is encrypted with, in order
	Queues     int64    // the number of queues and sets of defaults with encryptionEnabled
}

// EncryptionState reads the state with a few index probes per key (encryption_state_v1).
func (s *Store) EncryptionState(ctx context.Context) (state EncryptionState, err error) {
	err = s.scanOne(ctx, "read encryption state", `SELECT r_key_ids, r_queues FROM queen.encryption_state_v1()`, nil,
		&state.NeededKeys, &state.Queues)
	return state, err
}
