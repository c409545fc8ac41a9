package disk

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/google/uuid"
)

// StateName is the file that holds the State.
const StateName = "state.json"

// State is what a folder remembers about its database.
type State struct {
	ID           uuid.UUID   `json:"id"`           // of the folder
	Installation uuid.UUID   `json:"installation"` // uuid.Nil until a broker has reached a database
	Suspended    []uuid.UUID `json:"suspendedTenants"`
}

// ReadState returns the stored State, or one with only a new id.
func (l *Log) ReadState() (State, error) {
	s := State{ID: uuid.New()}
	text, err := os.ReadFile(filepath.Join(l.cfg.Dir, StateName))
	if errors.Is(err, fs.ErrNotExist) {
		return s, nil
	}
	if err != nil {
		return s, err
	}
	if err := json.Unmarshal(text, &s); err != nil {
		return s, fmt.Errorf("%s is damaged; it holds no messages and can be deleted: %w", StateName, err)
	}
	return s, nil
}

// WriteState replaces the stored State.
func (l *Log) WriteState(s State) error {
	return writeAtomically(filepath.Join(l.cfg.Dir, StateName), func(out *bufio.Writer) error { return json.NewEncoder(out).Encode(s) })
}
