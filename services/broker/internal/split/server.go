package split

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/schema"
)

// server is one of the two databases, with what was last read of it.
type server struct {
	Database
	option string // that names it

	state Replication
	cell  Cell
}

func openServer(ctx context.Context, option, url string, oneCell bool) (*server, error) {
	cfg := poolConfig(url)
	cfg.OneCell = oneCell
	db, err := pgdb.Open(ctx, cfg)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", option, err)
	}
	return &server{Database: Database{db}, option: option}, nil
}

// String names the server without its credentials.
func (s *server) String() string { return s.option + " (" + s.DB.Config().Address() + ")" }

// named adds the server's name to an error of its database.
func (s *server) named(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, pgdb.ErrStandby):
		return fmt.Errorf("%s is a standby, but must be the cell's primary; are --from and --to swapped?", s)
	case errors.Is(err, pgdb.ErrInactiveCopy):
		return fmt.Errorf("%s is the promoted standby of a split; are --from and --to swapped? "+
			"If the old cell has failed over to it, use --abandon --force", s)
	}
	return fmt.Errorf("%s: %w", s, err)
}

func (s *server) readState(ctx context.Context) error {
	state, err := s.Replication(ctx)
	if err == nil {
		s.state = state
	}
	return s.named(err)
}

func (s *server) readCell(ctx context.Context) error {
	cell, err := s.Cell(ctx)
	if err == nil {
		s.cell = cell
	}
	return s.named(err)
}

// read reads the state before the cell, so that a server that is no standby has replayed all it ever will.
func (s *server) read(ctx context.Context) error {
	if err := s.readState(ctx); err != nil {
		return err
	}
	return s.readCell(ctx)
}

// checkSchema requires the current schema and the privileges of a service, and then reads the cell.
func (s *server) checkSchema(ctx context.Context) error {
	if err := schema.Check(ctx, s.DB); errors.Is(err, schema.ErrNotReady) {
		return fmt.Errorf("%w; upgrade the cell to this version first, and let the standby replay that", s.named(err))
	} else if err != nil {
		return s.named(err)
	}
	missing, err := s.MissingGrants(ctx)
	if err != nil {
		return s.named(err)
	}
	if len(missing) > 0 {
		return fmt.Errorf("the role of %s lacks privileges, such as %s; use the schema's owner or the services' role", s, missing[0])
	}
	return s.readCell(ctx)
}

// isStandbyOf reports whether the server is the one that a split was begun with.
func (s *server) isStandbyOf(split Record) bool {
	own := s.cell.Split
	return s.isCellOf(split) || own.ID == split.ID && (own.Phase == SplitPromoted || own.Phase == SplitActive) ||
		slices.ContainsFunc(s.cell.ServerIDs, func(id string) bool { return slices.Contains(split.Standby, id) })
}

// isCellOf reports whether the server is the active cell that a split has committed to.
func (s *server) isCellOf(split Record) bool {
	return (split.Phase == SplitCommitted || split.Phase == SplitFinished) && s.cell.Installation == split.Copy
}
