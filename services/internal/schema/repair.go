package schema

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
)

const codeForeignKey = "23503" // foreign_key_violation

// mend repairs what applying the files has left damaged. It returns what it repaired, and which of the earlier damage
// is gone. The error is ErrDamaged if an object cannot be restored.
func (a *applier) mend(ctx context.Context, earlier []damage) (repaired []string, err error) {
	found, err := a.findDamage(ctx)
	if err != nil {
		return nil, err
	}
	var lost []string
	for _, d := range found {
		// Every function is now that of the files, so one that still differs only shows that objects.csv is out of date.
		if d.mend == "" && !strings.HasPrefix(d.name, "function ") {
			lost = append(lost, d.String())
		}
	}
	if len(lost) > 0 {
		return nil, fmt.Errorf("%w: %s; restore it from a backup, or by hand as the files in sql/ define it", ErrDamaged, strings.Join(lost, ", "))
	}
	for _, d := range found {
		if d.mend == "" {
			continue
		}
		if err := a.restore(ctx, d); err != nil {
			return nil, err
		}
		repaired = append(repaired, d.String())
	}
	for _, d := range earlier {
		if !slices.Contains(found, d) {
			repaired = append(repaired, d.String())
		}
	}
	slices.Sort(repaired)
	return repaired, nil
}

func (a *applier) restore(ctx context.Context, d damage) error {
	err := a.execute(ctx, d.mend)
	if pg, ok := errors.AsType[*pgconn.PgError](err); ok && pg.Code == codeForeignKey {
		return fmt.Errorf("%w: %s cannot be restored, because the table that it refers to lacks rows; "+
			"copy the database again with the data of all tables: %w", ErrDamaged, d.name, err)
	}
	if err != nil {
		return fmt.Errorf("repair %s: %w", d, err)
	}
	return nil
}
