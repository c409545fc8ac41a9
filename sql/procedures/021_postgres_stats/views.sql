-- PostgreSQL's own statistics, for the management API.
--
-- Locks: those of a SELECT on the statistics views. Reading relation sizes briefly takes ACCESS
-- SHARE on each relation.

-- Returns p_part as a percentage of p_whole, or NULL if p_whole is 0.
CREATE OR REPLACE FUNCTION queen.percentage_v1(p_part NUMERIC, p_whole NUMERIC)
RETURNS NUMERIC
LANGUAGE sql IMMUTABLE
AS $$
    SELECT round(100 * p_part / NULLIF(p_whole, 0), 2)
$$;

-- Returns cache hit ratios, dead rows, vacuum status, sizes and long-running queries. It uses only
-- the built-in statistics views, so bufferUsage, which would need an extension, is empty. Sizes are
-- text, and ratios are percentages or null if there were no reads. The queries are the 100 longest,
-- in any database, that have run for over a second. Other roles' query text is visible only with
-- the necessary privilege.
--
-- Each member is read on its own. One that the server withholds is empty, and is listed in "withheld".
CREATE OR REPLACE FUNCTION queen.get_postgres_stats_v1()
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT jsonb_build_object('timestamp', queen.iso_ms_v1(now()), 'database', current_database(), 'bufferUsage', '[]'::JSONB)
        || jsonb_object_agg(m.name, COALESCE(s.r_value, m.empty::JSONB))
        || jsonb_strip_nulls(jsonb_build_object('withheld', jsonb_agg(m.name ORDER BY m.name) FILTER (WHERE s.r_value IS NULL)))
    FROM (VALUES
        ('databaseCache', '{"diskReads": null, "cacheHits": null, "cacheHitRatio": null}', $q$
            SELECT jsonb_build_object('diskReads', d.blks_read, 'cacheHits', d.blks_hit,
                'cacheHitRatio', queen.percentage_v1(d.blks_hit, d.blks_hit + d.blks_read))
            FROM pg_catalog.pg_stat_database AS d WHERE d.datname = current_database()$q$),
        ('tableCache', '[]', $q$
            SELECT COALESCE(jsonb_agg(jsonb_build_object('table', t.relname, 'diskReads', b.reads, 'cacheHits', b.hits,
                'cacheHitRatio', queen.percentage_v1(b.hits, b.hits + b.reads)) ORDER BY b.reads DESC, t.relname), '[]')
            FROM pg_catalog.pg_statio_user_tables AS t
            CROSS JOIN LATERAL (
                SELECT t.heap_blks_read + COALESCE(t.toast_blks_read, 0), t.heap_blks_hit + COALESCE(t.toast_blks_hit, 0)) AS b (reads, hits)
            WHERE t.schemaname IN ('queen', 'queen_streams')$q$),
        ('indexCache', '[]', $q$
            SELECT COALESCE(jsonb_agg(jsonb_build_object('index', i.indexrelname, 'table', i.relname, 'diskReads', i.reads, 'cacheHits', i.hits,
                'cacheHitRatio', queen.percentage_v1(i.hits, i.hits + i.reads)) ORDER BY i.reads DESC, i.indexrelname), '[]')
            FROM (
                SELECT x.indexrelname, x.relname, x.idx_blks_read AS reads, x.idx_blks_hit AS hits
                FROM pg_catalog.pg_statio_user_indexes AS x WHERE x.schemaname IN ('queen', 'queen_streams')
                ORDER BY x.idx_blks_read DESC, x.indexrelname
                LIMIT 20
            ) AS i$q$),
        ('cacheSummary', '{"tables": {"hitRatio": null}, "indexes": {"hitRatio": null}}', $q$
            SELECT jsonb_build_object(
                'tables', jsonb_build_object('hitRatio', queen.percentage_v1(s.hits, s.hits + s.reads)),
                'indexes', jsonb_build_object('hitRatio', queen.percentage_v1(s.index_hits, s.index_hits + s.index_reads)))
            FROM (
                SELECT sum(t.heap_blks_hit + COALESCE(t.toast_blks_hit, 0)), sum(t.heap_blks_read + COALESCE(t.toast_blks_read, 0)),
                       sum(t.idx_blks_hit), sum(t.idx_blks_read)
                FROM pg_catalog.pg_statio_user_tables AS t WHERE t.schemaname IN ('queen', 'queen_streams')
            ) AS s (hits, reads, index_hits, index_reads)$q$),
        ('deadTuples', '[]', $q$
            SELECT COALESCE(jsonb_agg(jsonb_build_object('table', t.relname, 'deadTuples', t.n_dead_tup,
                'deadPercentage', queen.percentage_v1(t.n_dead_tup, t.n_dead_tup + t.n_live_tup), 'lastVacuum', queen.iso_ms_v1(t.last_vacuum),
                'lastAutovacuum', queen.iso_ms_v1(t.last_autovacuum)) ORDER BY t.n_dead_tup DESC, t.relname), '[]')
            FROM pg_catalog.pg_stat_user_tables AS t WHERE t.schemaname IN ('queen', 'queen_streams') AND t.n_dead_tup > 0$q$),
        ('hotUpdates', '[]', $q$
            SELECT COALESCE(jsonb_agg(jsonb_build_object('table', t.relname, 'totalUpdates', t.n_tup_upd,
                'hotUpdatePercentage', queen.percentage_v1(t.n_tup_hot_upd, t.n_tup_upd)) ORDER BY t.n_tup_upd DESC, t.relname), '[]')
            FROM pg_catalog.pg_stat_user_tables AS t WHERE t.schemaname IN ('queen', 'queen_streams') AND t.n_tup_upd > 0$q$),
        ('activeQueries', '[]', $q$
            SELECT COALESCE(jsonb_agg(jsonb_build_object('pid', a.pid, 'state', a.state, 'query', left(a.query, 1000),
                'duration', a.seconds, 'waitEventType', a.wait_event_type, 'waitEvent', a.wait_event) ORDER BY a.seconds DESC, a.pid), '[]')
            FROM (
                SELECT x.*, round(extract(epoch FROM clock_timestamp() - x.query_start), 3) AS seconds
                FROM pg_catalog.pg_stat_activity AS x
                WHERE x.state <> 'idle' AND x.pid <> pg_backend_pid() AND x.query_start < clock_timestamp() - INTERVAL '1 second'
                  AND x.backend_type = 'client backend'
                ORDER BY x.query_start
                LIMIT 100
            ) AS a$q$),
        ('autovacuumStatus', '[]', $q$
            SELECT COALESCE(jsonb_agg(jsonb_build_object('table', t.relname, 'deadTuples', t.n_dead_tup, 'autovacuumCount', t.autovacuum_count,
                'lastAutovacuum', queen.iso_ms_v1(t.last_autovacuum)) ORDER BY t.n_dead_tup DESC, t.relname), '[]')
            FROM pg_catalog.pg_stat_user_tables AS t WHERE t.schemaname IN ('queen', 'queen_streams')$q$),
        ('bufferConfig', '{"sharedBuffersSize": ""}', $q$
            jsonb_build_object('sharedBuffersSize', pg_size_pretty(pg_size_bytes(current_setting('shared_buffers'))))$q$),
        ('tableSizes', '[]', $q$
            SELECT COALESCE(jsonb_agg(jsonb_build_object('table', z.relname, 'totalSize', pg_size_pretty(z.total),
                'tableSize', pg_size_pretty(z.heap), 'indexSize', pg_size_pretty(z.indexes)) ORDER BY z.total DESC, z.relname), '[]')
            FROM (
                SELECT c.relname, pg_total_relation_size(c.oid) AS total, pg_table_size(c.oid) AS heap, pg_indexes_size(c.oid) AS indexes
                FROM pg_catalog.pg_class AS c
                WHERE c.relnamespace IN ('queen'::regnamespace, 'queen_streams'::regnamespace) AND c.relkind = 'r'
            ) AS z$q$)
    ) AS m (name, empty, query)
    CROSS JOIN LATERAL queen.statistic_v1(m.query) AS s
$$;

-- Lists the oldest transactions of other clients that can block vacuum or hold locks in this database. A dump
-- runs many statements under one snapshot, so the age of its transaction matters and not that of its query. Of
-- another role's session, only the names and the snapshot may be visible.
CREATE OR REPLACE FUNCTION queen.open_transactions_v1()
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT COALESCE(queen.statistic_v1($q$
        SELECT jsonb_agg(s) FROM (
            SELECT a.pid, a.application_name AS application, a.usename AS role,
                   a.application_name ~* '^(pg_dump|pg_basebackup|pgbackrest|barman|wal-g|pgcopydb)' OR a.query ~* '^\s*COPY\M.*\mTO\s+STDOUT' AS backup,
                   a.wait_event_type = 'Lock' AS "waitsForLock",
                   extract(epoch FROM clock_timestamp() - a.xact_start) AS transaction,
                   extract(epoch FROM clock_timestamp() - a.query_start) AS query,
                   CASE WHEN a.state LIKE 'idle in transaction%' THEN extract(epoch FROM clock_timestamp() - a.state_change) END AS idle,
                   CASE WHEN a.state IS NULL THEN greatest(age(a.backend_xmin), age(a.backend_xid)) END AS "hiddenSnapshotAge"
            FROM pg_catalog.pg_stat_activity AS a
            WHERE a.pid <> pg_backend_pid() AND a.usesysid IS NOT NULL AND COALESCE(a.backend_type, 'client backend') = 'client backend'
              AND (a.backend_xid IS NOT NULL OR a.datname = current_database() AND (a.xact_start IS NOT NULL OR a.backend_xmin IS NOT NULL))
              AND (a.xact_start > clock_timestamp() - INTERVAL '1 second') IS NOT TRUE
            ORDER BY a.xact_start, age(a.backend_xmin) DESC
            LIMIT 100
        ) AS s$q$), '[]')
$$;
