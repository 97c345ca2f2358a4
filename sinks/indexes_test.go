package sinks

import (
	"log/slog"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

// logOutput collects what a sink logs.
type logOutput struct {
	mu   sync.Mutex
	text strings.Builder
}

func (o *logOutput) Write(line []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.Write(line)
}

func (o *logOutput) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String()
}

// warningsOf returns the warnings that a sink logs from now on.
func warningsOf(s *Sink) *logOutput {
	said := new(logOutput)
	s.spec.db.log = slog.New(slog.NewTextHandler(said, &slog.HandlerOptions{Level: slog.LevelWarn}))
	return said
}

// indexes returns the table of each index that is no primary key, except on the tables that every view has.
func (r report) indexes() map[string]string {
	catalog := sqlcatalog.On(sqltable.Standard(r.pool), r.dialect())
	relations, err := catalog.Relations(r.Context())
	require.NoError(r, err)

	all := map[string]string{}
	for _, table := range relations {
		if !stepName.MatchString(table.Name) && !strings.Contains(table.Name, "__v") {
			continue
		}
		names, err := catalog.IndexNames(r.Context(), table.Name)
		require.NoError(r, err)
		for _, name := range names {
			all[name] = table.Name
		}
	}
	return all
}

func (r report) dropIndexes(all map[string]string) {
	for name, table := range all {
		if r.on("mysql") {
			name += " ON " + table
		}
		r.exec("DROP INDEX " + name)
	}
}

// indexedStock returns a sink with indexes on a table, for a join, and on the steps of a view.
func (s stockLog) indexedStock() *Sink {
	text := strings.Replace(stockWith(byGroup), "  - table: items\n", "  - table: items\n    indexes: [[n], [name]]\n", 1)
	sink, err := Parse("stock.yaml", []byte(text), Options{DB: s.db})
	require.NoError(s, err)
	return sink
}

func TestDroppedIndexesComeBackAtTheNextStart(t *testing.T) {
	onStock(t, func(s stockLog) {
		s.caughtUp(s.indexedStock())
		all := s.indexes()
		require.Greater(s, len(all), 3)

		s.dropIndexes(all)
		s.add(stockChange{"tags": {{"name": "c", "g": 1}}})
		_, err := s.indexedStock().Build(s.Context(), s.client, BuildOptions{})
		require.NoError(s, err)
		require.Equal(s, all, s.indexes())

		s.dropIndexes(all)
		s.add(stockChange{"items": {{"id": 3, "g": 1, "n": 1}}})
		s.run(s.indexedStock())()
		require.Equal(s, all, s.indexes())
		require.Equal(s, "a 6, b 7, c 6", s.ask(byGroups))
	})
}

func TestASinkThatMayNotRestoreAnIndexStillStarts(t *testing.T) {
	t.Parallel()
	owner := newStockLog(newReport(t, servers.PostgreSQL(t).NewDatabase(t)))
	owner.caughtUp(owner.indexedStock())
	owner.exec("DROP INDEX items__v1_1")
	owner.add(stockChange{"items": {{"id": 3, "g": 1, "n": 1}}})
	_, limited := owner.user("SELECT, INSERT, UPDATE, DELETE")
	sink := stockLog{limited, owner.client}.indexedStock()
	said := warningsOf(sink)

	catchUp(t, sink, owner.client)

	require.Equal(t, "a 6, b 7", owner.ask(byGroups))
	require.Regexp(t, "missing indexes could not be created.*items__v1_1", said.String())
}

func TestARebuildNamesTheForeignIndexesThatItDrops(t *testing.T) {
	onReports(t, func(r report) {
		log := waltztest.New(r.T, 1)
		sell(log, `{"shop":"north","n":5}`)
		s := r.sink(1, plainSum+", indexes: [[amount]]", "ranked: SELECT amount, count(*) AS n FROM sales GROUP BY amount")
		s.spec.rules.Derived[0].Materialized = true
		require.NoError(r, r.replace(log.Client(), s))
		r.exec("CREATE INDEX mine ON sales__v1 (amount, shop)")
		said := warningsOf(s)
		force := BuildOptions{Force: true}

		plan, err := s.PlanBuild(r.Context(), func() (*waltz.Client, error) { return log.Client(), nil }, force)
		require.NoError(r, err)
		_, err = s.Build(r.Context(), log.Client(), force)
		require.NoError(r, err)

		require.Equal(r, []string{"mine on sales__v1"}, plan.DroppedIndexes)
		require.Contains(r, said.String(), `indexes="mine on sales__v1"`)
	})
}
