package schema

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"
)

// checkEncoding rejects a database that is not UTF8, unless Queen is installed in it
// already. PostgreSQL cannot store every JSON text there.
func checkEncoding(ctx context.Context, conn *pgx.Conn) error {
	var encoding, database string
	var installed bool
	err := conn.QueryRow(ctx, `SELECT current_setting('server_encoding'), current_database(), EXISTS (
		SELECT 1 FROM pg_catalog.pg_class AS c JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace
		WHERE n.nspname = 'queen' AND c.relname IN ('schema_files', 'queues'))`).Scan(&encoding, &database, &installed)
	if err != nil {
		return fmt.Errorf("read the encoding: %w", err)
	}
	if encoding == "UTF8" || installed {
		return nil
	}
	return fmt.Errorf("%w: database %q is %s; create one with CREATE DATABASE queen TEMPLATE template0 ENCODING 'UTF8' LOCALE 'C'",
		ErrEncoding, database, encoding)
}
