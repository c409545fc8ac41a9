#!/bin/sh
# Prints the SQL files as one script for psql, in the order in which the services apply them.
set -eu
export LC_ALL=C
cd "$(dirname "$0")"

printf '%s\n' '\set ON_ERROR_STOP on' 'SET client_min_messages = warning;'
# A function may call one of a later file.
echo 'SET check_function_bodies = off;'
cat schema.sql migrations/*/tables.sql tables/*.sql
echo 'BEGIN;'
cat procedures/*.sql procedures/*/*.sql privileges.sql migrations/*/procedures.sql
echo 'COMMIT;'
cat triggers.sql
