package giveway

// Query returns the statement that tells whether a session that satisfies a condition on the row a of
// pg_stat_get_activity is running. Sessions that are idle in a transaction do not count.
func Query(whose string) string {
	return `SELECT EXISTS (SELECT 1 FROM pg_catalog.pg_stat_get_activity(NULL) AS a
		WHERE a.datid = (SELECT d.oid FROM pg_catalog.pg_database AS d WHERE d.datname = current_database())
		  AND a.state = 'active' AND a.backend_type = 'client backend' AND ` + whose + `)`
}
