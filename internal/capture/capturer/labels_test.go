package capturer_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/testrun"
)

func TestLabelsAndWiderTypesAreCopiedOnlyAfterARename(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	r := newRig(t, `CREATE TYPE e AS ENUM ('a'); CREATE DOMAIN d AS e;
		CREATE TABLE t (id int PRIMARY KEY, one d, many e[], name varchar(3)); INSERT INTO t VALUES (1, 'a', '{}', '')`,
		map[string][]string{"t": {"one", "many", "name"}})
	r.start()
	r.agree()
	for _, c := range []struct {
		sql             string // | separates transactions
		stopped, copied bool
	}{
		{`ALTER TYPE e ADD VALUE '{",\' BEFORE 'a' | UPDATE t SET one = '{",\', many = ARRAY[['{",\', NULL]]::e[]`, false, false},
		{`ALTER TYPE e ADD VALUE 'NULL' | ALTER TYPE e ADD VALUE '' | UPDATE t SET many = '[3:4]={"NULL",""}'`, true, false},
		{"UPDATE t SET name = 'old' | ALTER TABLE t ALTER name TYPE text; INSERT INTO t (id, name) VALUES (2, 'longer')", true, false},
		{"ALTER TYPE e ADD VALUE 'b' | UPDATE t SET many = '{a,b}' | ALTER TYPE e RENAME VALUE 'b' TO 'c'", true, true},
		{"ALTER TYPE e ADD VALUE 'x' | UPDATE t SET one = 'x' | ALTER TYPE e RENAME VALUE 'x' TO 'y' | ALTER TYPE e ADD VALUE 'x'", true, true},
	} {
		before := r.id("t")
		if c.stopped {
			r.halt()
		}
		for sql := range strings.SplitSeq(c.sql, "|") {
			r.exec(sql)
		}
		if c.stopped {
			r.start()
		}
		r.agree()
		require.Equal(t, c.copied, r.id("t") != before, c.sql)
	}
}
