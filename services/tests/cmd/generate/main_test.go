package main

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/testing/pgtest"
)

func TestMain(m *testing.M) { os.Exit(pgtest.Main(m)) }

func declared(t *testing.T) declaration {
	t.Chdir("../../../..")
	d, err := readDeclaration()
	require.NoError(t, err)
	return d
}

func TestGeneratedFilesAreCurrent(t *testing.T) {
	d := declared(t)
	files, err := generate()
	require.NoError(t, err)
	for name, want := range files {
		got, err := os.ReadFile(name)
		require.NoError(t, err)
		if string(got) != string(want) {
			t.Errorf("%s is out of date; run make generate", name)
		}
	}
	pages, err := filepath.Glob(apiFolder + "*")
	require.NoError(t, err)
	for _, name := range pages {
		assert.Contains(t, files, name, "delete the page of a tag that is gone")
	}
	manual, err := os.ReadFile("docs/reference/options.md")
	require.NoError(t, err)
	for _, o := range d.Options {
		assert.Contains(t, string(manual), declarationPath+": "+o.Doc.Section+".", "the manual has no table for %s", o.Name)
	}
}

func TestAPIReferenceHasEveryRouteAndField(t *testing.T) {
	t.Chdir("../../../..")
	root, err := readNode(descriptionPath)
	require.NoError(t, err)
	pages, err := httpAPIPages()
	require.NoError(t, err)
	var all []byte
	for _, text := range pages {
		all = append(all, text...)
	}
	for path, item := range root.get("paths").pairs() {
		for method, op := range item.pairs() {
			if op.get("responses").exists() {
				assert.True(t, bytes.Contains(all, []byte("\n"+code(strings.ToUpper(method)+" "+path)+" needs")), "%s %s", method, path)
			}
		}
	}
	root.walk(func(n node) {
		for name := range n.get("properties").pairs() {
			assert.True(t, bytes.Contains(all, []byte(name+"` |")), "the field %s of line %d", name, n.Line)
		}
	})
}

func TestSQLAgreesWithTheDeclaration(t *testing.T) {
	conn, err := pgtest.New(t).Session(t.Context())
	require.NoError(t, err)
	defer func() { _ = conn.Close(t.Context()) }()
	var rows map[string]struct {
		Type, Default, ColumnDefault string
		Min, Max                     *int
	}
	require.NoError(t, conn.QueryRow(t.Context(), `WITH q AS (INSERT INTO queen.queues (name) VALUES ('q') RETURNING *)
		SELECT jsonb_object_agg(r_key, jsonb_build_object('type', r_type, 'default', r_default #>> '{}',
			'columnDefault', to_jsonb(q) ->> r_column, 'min', r_clamp_min, 'max', r_clamp_max))
		FROM q, queen.queue_option_table_v1() WHERE to_jsonb(q) ? r_column`).Scan(&rows))
	// A queue that a push or pop creates has the defaults of the columns, which differ for these options.
	columnDefaults := map[string]string{"leaseTime": "60"}
	for _, o := range declared(t).Options {
		row, ok := rows[o.Name]
		require.True(t, ok, "%s needs a row in queue_option_table_v1 and a column in queen.queues", o.Name)
		assert.Equal(t, cmp.Or(strings.Join(o.Words, "|"), o.Type), row.Type, "type of %s", o.Name)
		assert.Equal(t, fmt.Sprint(o.Default), row.Default, "default of %s", o.Name)
		assert.Equal(t, cmp.Or(columnDefaults[o.Name], row.Default), row.ColumnDefault, "column default of %s", o.Name)
		assert.Equal(t, []*int{o.ClampMin, o.ClampMax}, []*int{row.Min, row.Max}, "range of %s", o.Name)
		delete(rows, o.Name)
	}
	assert.Empty(t, rows, "options that only the SQL has")
}
