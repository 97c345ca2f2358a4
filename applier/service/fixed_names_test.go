package service_test

import (
	"database/sql"
	"strings"
	"testing"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// readersSee waits until a query of an SQL reader returns one value.
func (s site) readersSee(query, want string) {
	s.t.Helper()
	address := strings.Replace(s.address, "/test.db", "/current_test.db", 1)
	s.eventually(func() bool {
		var got string
		err := sqldb.With(address, func(db *sql.DB) error { return db.QueryRowContext(s.t.Context(), query).Scan(&got) })
		return err == nil && got == want
	})
}

func TestFixedNamesFollowDeploysAndRollbacks(t *testing.T) {
	onEachSystem(t, 1, func(t *testing.T, s site) {
		if s.system != "sqlite" {
			testrun.Long(t)
		}
		s.ReaderPrefix = "current_"
		first := []string{"CREATE TABLE IF NOT EXISTS about (version INTEGER, unused INTEGER)", "INSERT INTO about VALUES (1, 0)"}
		const version = "SELECT version FROM current_about"

		// A table without transactions is made again, though a view reads it.
		s.tables(first...).start(onNotedCards)
		s.readersSee(version, "1")
		old := s.tables(first...).start(onPlainCards)
		old.put(addA)
		s.readersSee("SELECT count(*) FROM current_cards", "1")

		s.tables(append(first, "ALTER TABLE about DROP COLUMN unused")...).start(onNotedCards)
		s.readersSee("SELECT count(*) FROM current_cards WHERE note IS NULL", "1")
		s.readersSee("SELECT * FROM current_about", "1")

		s.version(2).fenced(1).tables(first[0], "INSERT INTO about VALUES (2, 0)").start(onNotedCards)
		s.readersSee(version, "2")
		s.rollBack(fence.Terms{})
		s.readersSee(version, "1")
	})
}

func TestAReaderPrefixIsChecked(t *testing.T) {
	onSQLite(t, 1).with(func(o *service.Options) { o.ReaderPrefix = "../" }).refuses("ReaderPrefix must have", onPlainCards)
}
