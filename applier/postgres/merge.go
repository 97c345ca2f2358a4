package postgres

import (
	"bytes"
	"fmt"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/waltz-log/waltz/applier/internal/merge"
	"github.com/waltz-log/waltz/applier/postgres/internal/guess"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// mergedSizes are the numbers of rows in merged statements. Each is a prepared statement.
var mergedSizes = [...]int{64, 16, 4, 1}

// findTriggers returns a row if something may notice how many rows an INSERT has, as a trigger does, a user's function
// in a default or a constraint, or a foreign key to the same table. It follows the INSERT, whose lock keeps new ones out.
const findTriggers = `
SELECT FROM pg_catalog.pg_class c WHERE c.oid = $1::text::regclass AND (relkind NOT IN ('r', 'p') OR relhasrules OR relrowsecurity
	OR EXISTS (SELECT FROM pg_catalog.pg_trigger WHERE (NOT tgisinternal OR tgconstrrelid = c.oid)
		AND tgrelid IN (SELECT c.oid UNION ALL SELECT relid FROM pg_catalog.pg_partition_tree(c.oid)))
	OR EXISTS (SELECT FROM pg_catalog.pg_depend WHERE refclassid = 'pg_catalog.pg_proc'::regclass AND (classid, objid) IN (
		SELECT tableoid, oid FROM pg_catalog.pg_attrdef WHERE adrelid = c.oid UNION ALL SELECT tableoid, oid FROM pg_catalog.pg_constraint WHERE conrelid = c.oid)))`

const sameRowTwiceCode = "21000" // cardinality_violation, of ON CONFLICT DO UPDATE

var oneRow = pgconn.NewCommandTag("INSERT 0 1")

// insertRun has the rows of consecutive calls with one INSERT. The first call has been sent alone, with all checks.
type insertRun struct {
	query   string
	insert  *merge.Insert // nil until the second call
	calls   []guess.Call
	values  [][]byte
	formats []int16
	bytes   int
}

// continuesRun reports whether a call that does not wait can be merged with the one before it.
func (h *handle) continuesRun(call guess.Call, query string, args []any) bool {
	r := &h.run
	if h.merged == nil || query != r.query || call.Guessed && call.Guess != oneRow || h.s.ready[query] == nil {
		return false
	}
	if r.insert == nil {
		r.insert = h.s.d.inserts.Find(sqldialect.PostgreSQL, query)
	}
	return r.insert != nil && len(args) == r.insert.Parameters
}

func (h *handle) joinRun(call guess.Call, args []any) error {
	r, s := &h.run, h.s
	if err := encodeArgs(&s.eqb, s.conn.TypeMap(), s.ready[r.query], args); err != nil {
		return h.g.Fail(fmt.Errorf("%w in %q", err, r.query))
	}
	for _, value := range s.eqb.ParamValues {
		r.values = append(r.values, bytes.Clone(value))
		r.bytes += len(value)
	}
	r.formats = append(r.formats, s.eqb.ParamFormats...)
	r.calls = append(r.calls, call)

	if len(r.calls) == mergedSizes[0] || r.bytes >= pieceBytes {
		if err := h.sendRun(); err != nil {
			return h.g.Fail(err)
		}
	}
	h.told()
	return nil
}

// endRun sends the rest of the run, before any other statement.
func (h *handle) endRun() error {
	err := h.sendRun()
	h.run.query, h.run.insert = "", nil
	return err
}

func (h *handle) sendRun() error {
	rest := h.run
	h.run.calls, h.run.values, h.run.formats, h.run.bytes = nil, rest.values[:0], rest.formats[:0], 0
	for _, size := range mergedSizes {
		for len(rest.calls) >= size {
			if err := h.sendRows(&rest, size); err != nil {
				return err
			}
		}
	}
	return nil
}

// sendRows sends the first rows of a run in one statement, and removes them.
func (h *handle) sendRows(r *insertRun, rows int) error {
	s := h.s
	sd, err := s.statement(h.ctx, r.insert.Numbered(rows))
	if err == nil {
		err = s.open(h.ctx)
	}
	if err != nil {
		return err
	}

	n := rows * r.insert.Parameters
	merged := &mergedRows{r.insert, r.calls[:rows]}
	s.pipe.SendQueryStatement(sd, r.values[:n], r.formats[:n], nil)
	s.fresh += rows - 1
	err = s.push(sent{what: wantMerged, rows: merged}, r.bytes)
	r.calls, r.values, r.formats, r.bytes = r.calls[rows:], r.values[n:], r.formats[n:], 0
	if err != nil || h.merged[r.insert] {
		return err
	}

	h.merged[r.insert] = true
	return s.send(h.ctx, sent{what: wantNoTriggers, rows: merged}, findTriggers, []any{r.insert.Table})
}

// mergedRows are the calls of one merged statement.
type mergedRows struct {
	insert *merge.Insert
	calls  []guess.Call
}

// answer returns the error that counts for a merged statement, or for the search for its triggers.
func (m *mergedRows) answer(w sent, tag pgconn.CommandTag, err error) error {
	switch {
	case w.answers(err, wantMerged, sameRowTwiceCode) && len(m.calls) > 1:
		return m.insert.Refuse()
	case err != nil:
		return err
	case w.what == wantNoTriggers && tag.RowsAffected() > 0:
		return m.insert.Refuse()
	case w.what == wantNoTriggers:
		return nil
	}

	for _, call := range m.calls {
		if call.Guessed && tag.RowsAffected() != int64(len(m.calls)) { // nobody can tell which rows were left out
			return m.insert.Refuse()
		}
		call.Answer(oneRow)
	}
	return nil
}
