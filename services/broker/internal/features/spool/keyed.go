package spool

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/queenmq/queen/pkg/logging"
)

// keyedName is an empty file in the folder of a broker that has an encryption key. During an outage,
// it is the only way for the next broker on that folder to learn that queues may encrypt.
const keyedName = "encrypted"

// LostKey reports whether the folder was last used with an encryption key, and this broker has none.
func (s *Spool) LostKey() bool {
	_, err := os.Stat(filepath.Join(s.cfg.Dir, keyedName))
	return err == nil && s.Keys.Current() == nil
}

// markKeyed creates or removes the file. It only logs a failure, because a broker must start on a full
// disk in order to drain it.
func (s *Spool) markKeyed(ctx context.Context, keyed bool) {
	var err error
	if path := filepath.Join(s.cfg.Dir, keyedName); keyed {
		err = os.WriteFile(path, nil, 0o600)
	} else {
		err = os.Remove(path)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.Logger.WarnContext(ctx, "spool: cannot record whether the folder is encrypted", logging.Err(err))
	}
}
