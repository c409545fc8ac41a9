package schema

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/queenmq/queen/services/internal/pgdb"
)

// keyRequiredFrom is the first generation that rejects the payloads of an encrypting queue from a process without a key.
const keyRequiredFrom = 9

// ErrNeedsKey reports an upgrade after which brokers would reject pushes, because they have no encryption key.
var ErrNeedsKey = errors.New("the upgrade was not begun")

// CheckKeyless is for a process without an encryption key that is about to call Apply. It returns ErrNeedsKey if that
// would upgrade a database in which a queue or defaults have encryptionEnabled. It changes nothing.
//
// Set onlyMigrates if the process is no broker, and so need not have the brokers' key. It may then go on if the
// database shows that they have one.
func CheckKeyless(ctx context.Context, db *pgdb.DB, onlyMigrates bool) error {
	return db.Do(ctx, "look for queues that encrypt", func(ctx context.Context, conn *pgx.Conn) error {
		rec, err := readRecord(ctx, conn)
		if err != nil || rec.generation == 0 || rec.generation >= keyRequiredFrom {
			return err
		}
		what, keyed, err := findEncrypting(ctx, conn)
		if err != nil || what == "" || keyed && onlyMigrates {
			return err
		}
		return fmt.Errorf("%w: encryptionEnabled is set in %s, and this release rejects its messages without a key, so either set "+
			"QUEEN_ENCRYPTION_KEY for this process and every broker and sweeper, or switch the option off while the old release runs", ErrNeedsKey, what)
	})
}

// findEncrypting names a queue or defaults with encryptionEnabled, and reports whether anything shows that the brokers
// have a key. It reads the schemas of generations 5 to 8, of which the first lack some objects.
func findEncrypting(ctx context.Context, conn *pgx.Conn) (what string, keyed bool, err error) {
	var hasKeys, hasDefaults bool
	err = conn.QueryRow(ctx, `SELECT to_regproc('queen.encryption_keys_v1') IS NOT NULL, to_regclass('queen.queue_defaults') IS NOT NULL`).
		Scan(&hasKeys, &hasDefaults)
	if err != nil {
		return "", false, err
	}
	// encryption_active says that a broker with a key has set the option. That key may have been removed since, so it
	// counts only for a queue without messages: encrypted ones show the key themselves.
	uses := `
		SELECT 1, format('the queue "%s" of tenant %s', q.name, q.tenant_id), to_jsonb(q) -> 'encryption_active' = 'true', EXISTS (
			SELECT FROM queen.log_partitions AS p WHERE p.queue_id = q.id AND p.last_offset >= p.log_start)
		FROM queen.queues AS q WHERE q.encryption_enabled
		UNION ALL
		SELECT 3, 'QUEEN_QUEUE_DEFAULTS', s.value #> '{columns,encryption_active}' = 'true', FALSE
		FROM queen.system_state AS s WHERE s.key = 'queue_defaults' AND s.value #> '{options,encryptionEnabled}' = 'true'`
	if hasDefaults {
		uses += `
		UNION ALL
		SELECT 2, 'the queue defaults of tenant ' || d.tenant_id, d.columns -> 'encryption_active' = 'true', FALSE
		FROM queen.queue_defaults AS d WHERE d.options -> 'encryptionEnabled' = 'true'`
	}
	err = conn.QueryRow(ctx, `
		SELECT concat((array_agg(u.name ORDER BY u.rank, u.name))[1], ' and ' || NULLIF(count(*) - 1, 0) || ' more'),
			 COALESCE(bool_or(u.active AND NOT u.stores), FALSE)
		FROM (`+uses+`) AS u (rank, name, active, stores) HAVING count(*) > 0`).Scan(&what, &keyed)
	if errors.Is(err, pgx.ErrNoRows) {
		return "", false, nil
	}
	if err == nil && !keyed && hasKeys {
		err = conn.QueryRow(ctx, `SELECT EXISTS (SELECT FROM queen.encryption_keys_v1())`).Scan(&keyed)
	}
	return what, keyed, err
}

// Senders are roles that may call queen.send for a queue that encrypts, and have no allow_plaintext.
type Senders struct {
	Roles []string // quoted
	Allow string   // the statements that give it to them
}

// PlaintextSenders reads a database of generation 8. It returns up to two entries: one for the roles that have a grant, and
// one for the schema's owner.
//
// The owner needs no grant, so it is included if the table statistics show that anyone has called queen.send. They do if
// more messages were staged than delayed pushes and schedules have produced.
func PlaintextSenders(ctx context.Context, db *pgdb.DB) (found []Senders, err error) {
	err = db.Do(ctx, "look for roles that send to queues that encrypt", func(ctx context.Context, conn *pgx.Conn) error {
		rows, _ := conn.Query(ctx, `
			WITH encrypting (tenant_id, queue) AS ( -- NULL stands for any
				SELECT q.tenant_id, q.name FROM queen.queues AS q WHERE q.encryption_enabled
				UNION ALL
				SELECT d.tenant_id, NULL FROM queen.queue_defaults AS d WHERE d.options -> 'encryptionEnabled' = 'true'
				UNION ALL
				SELECT NULL, NULL FROM queen.system_state AS s WHERE s.key = 'queue_defaults' AND s.value #> '{options,encryptionEnabled}' = 'true'
			), senders (name, tenant_id, queues, has_grant) AS (
				SELECT a.role_name, a.tenant_id, a.queues, TRUE FROM queen.application_roles AS a
				WHERE a.tenant_id <> queen.deleted_tenant_v1() AND to_jsonb(a) -> 'allow_plaintext' IS DISTINCT FROM 'true'
				UNION ALL
				SELECT pg_get_userbyid(c.relowner), '00000000-0000-0000-0000-000000000001', NULL, FALSE FROM pg_class AS c
				WHERE c.oid = 'queen.log_staged'::regclass
				  AND NOT EXISTS (SELECT FROM queen.application_roles AS a WHERE a.role_name = pg_get_userbyid(c.relowner))
				  AND pg_stat_get_tuples_inserted(c.oid) > pg_stat_get_tuples_deleted('queen.log_staged_delayed'::regclass)
				      + pg_stat_get_tuples_updated('queen.log_schedules'::regclass)
			)
			SELECT array_agg(quote_ident(s.name) ORDER BY s.name), concat(
				string_agg(format('SELECT queen.grant_application(%L); ', s.name), '') FILTER (WHERE NOT s.has_grant),
				'ALTER TABLE queen.application_roles ADD COLUMN IF NOT EXISTS allow_plaintext BOOLEAN NOT NULL DEFAULT FALSE; ',
				'UPDATE queen.application_roles SET allow_plaintext = TRUE WHERE role_name IN (', string_agg(quote_literal(s.name), ', ' ORDER BY s.name), ')')
			FROM senders AS s
			WHERE EXISTS (
				SELECT FROM encrypting AS e
				WHERE (e.tenant_id <> s.tenant_id) IS NOT TRUE AND (e.queue IS NULL OR s.queues IS NULL OR EXISTS (
					SELECT FROM unnest(s.queues) AS n (name) WHERE n.name = e.queue OR right(n.name, 1) = '*' AND starts_with(e.queue, left(n.name, -1)))))
			GROUP BY s.has_grant ORDER BY s.has_grant DESC`) // rows has the error
		found, err = pgx.CollectRows(rows, pgx.RowToStructByPos[Senders])
		return err
	})
	return found, err
}
