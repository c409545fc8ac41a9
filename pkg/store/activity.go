package store

import "context"

// anotherProgram recognises brokers by their statements too, because a URL can give all services one
// application name.
const anotherProgram = `(a.application_name <> current_setting('application_name') OR a.query ~ 'queen\.log_(push_multi|pop|ack|transaction)')`

// OthersAtWork reports whether a broker, or a session with a different application name, is running a
// statement in the database. A role that cannot see other roles' sessions considers only its own.
func (s *Store) OthersAtWork(ctx context.Context) (busy bool, err error) {
	err = s.scanOne(ctx, "look for others at work", atWork(anotherProgram), nil, &busy)
	return busy, err
}

// atWork builds a query for running sessions that satisfy the condition. Sessions that are idle in
// a transaction do not count.
func atWork(whose string) string {
	return `SELECT EXISTS (SELECT 1 FROM pg_catalog.pg_stat_get_activity(NULL) AS a
		WHERE a.datid = (SELECT d.oid FROM pg_catalog.pg_database AS d WHERE d.datname = current_database())
		  AND a.state = 'active' AND a.backend_type = 'client backend' AND ` + whose + `)`
}
