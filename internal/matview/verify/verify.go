// Package verify compares a materialized view with its SELECT. Only the database computes rows. The
// package shares no code with the compiler, not even the parser, so it does not repeat its mistakes.
//
// A SELECT can have several right results, if it has ties or sums of floating-point numbers. So when
// the rows differ, the database also runs variants of the SELECT. A variant breaks every tie in one
// direction, or rounds every sum in another way. Its result is as right as the SELECT's.
//
//   - The view is right if it has the rows of a variant. For a LIMIT at the end of the SELECT, it may
//     have any of the tied rows.
//   - It is wrong if it has other rows, although all variants agree with the SELECT.
//   - If only rounding makes variants disagree, it is wrong unless its difference is as small as theirs.
//   - If variants differ only in the order within lists, it is wrong unless it does, too.
//   - Otherwise it is not checked.
package verify

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// View is a materialized view.
type View struct {
	Columns []string
	Stored  string // the query for the rows that readers get
	Select  string // its SELECT, with a WITH clause for the tables and views that it reads
	Clock   string // the table with the time that is the present for it; "" if it reads none
}

// Result is the verdict on a view. The zero value means that it has the rows of its SELECT.
type Result struct {
	Wrong      []string // some of the rows that differ
	NotChecked string   // why it is not known whether the view is right
	Doubt      string   // NotChecked without the values of its row
	Forgiven   bool     // it is right, but breaks ties or rounds in another way
}

func doubtful(row, doubt string) Result {
	return Result{NotChecked: row + ", but " + doubt, Doubt: doubt}
}

// checker compares one view.
type checker struct {
	View
	tx      *sql.Tx
	dialect sqldialect.Dialect
	numbers []Precision // by column
	printed []int       // the columns that have no equality, so that their texts are compared
	spelled []int       // the columns whose strings must have the same bytes, whatever their collation is

	remote *Remote // has the view's rows instead of Stored; may be nil
	tables scope   // those that no WITH clause describes

	rough     bool // values are compared by [checker.roughly], too
	anyOrder  bool // values are equal if they have the same bytes in any order
	questions int  // the number of calls of [checker.equalValues]
}

// Compare compares a view with its SELECT. The transaction must see one state of the database.
func Compare(ctx context.Context, tx *sql.Tx, d sqldialect.Dialect, v View) (Result, error) {
	c := &checker{View: v, tx: tx, dialect: d, numbers: make([]Precision, len(v.Columns))}
	if err := c.setClock(ctx); err != nil {
		return Result{}, err
	}
	if err := c.findTypes(ctx); err != nil {
		return Result{}, err
	}
	strict, err := c.verdict(ctx)
	if err != nil || len(strict.Wrong) == 0 || len(c.spelled) == 0 || !lex(d, c.Select).hasAnywhere(merging...) {
		return strict, err
	}
	c.spelled = nil
	lenient, err := c.verdict(ctx)
	if err != nil || len(lenient.Wrong) > 0 {
		return lenient, err
	}
	return doubtful(strict.Wrong[0], "the SELECT may show any of several strings that are equal under their collation"), nil
}

// merging are the words with which a SELECT takes one of several equal values.
var merging = []string{"group", "distinct", "union", "intersect", "except", "min", "max"}

// computes reports whether a SELECT adds or divides numbers, or takes one of several equal values.
func computes(ts tokens) bool { return ts.hasAnywhere(slices.Concat(sums, quotients, merging)...) }

func (c *checker) verdict(ctx context.Context) (Result, error) {
	found, err := c.compareStored(ctx, c.Select)
	if err == nil && !found.none() && c.dialect == sqldialect.SQLite {
		if err := c.findReal(ctx); err != nil {
			return Result{}, err
		}
		found, err = c.compareStored(ctx, c.Select)
	}
	if err != nil || found.none() {
		return Result{}, err
	}
	result, err := c.judge(ctx, found)
	if result.NotChecked == "" || !lex(c.dialect, c.Select).hasAnywhere(lists...) {
		return result, err
	}

	// Ties can move the elements of a list, but they don't explain other elements.
	c.anyOrder = true
	defer func() { c.anyOrder = false }()
	if again, err := c.judge(ctx, found); err != nil || len(again.Wrong) > 0 {
		return again, err
	}
	return result, nil
}

// judge decides about a view whose rows are not those that the SELECT has given.
func (c *checker) judge(ctx context.Context, found difference) (Result, error) {
	plain := vary(c.dialect, c.Select, c.tables, way{}).query
	last := c.lastLimit(ctx, plain)
	if last != nil {
		plain = plain.unlimited()
	}
	var tried []string
	var rerounded []*query // the variants that disagree by their rounding
	doubt := ""
	for _, w := range ways {
		v := vary(c.dialect, c.Select, c.tables, w)
		if last != nil {
			v.query = v.query.unlimited()
		}
		if slices.Contains(tried, v.query.String()) {
			continue
		}
		tried = append(tried, v.query.String())
		var right, agrees bool
		err := c.attempt(ctx, func() (err error) {
			right, agrees, err = c.try(ctx, plain, v.query, last)
			return err
		})
		switch {
		case ctx.Err() != nil:
			return Result{}, context.Cause(ctx)
		case err != nil && w.round != "": // a sum is not a number, but an interval, for example
		case err != nil:
			doubt = fmt.Sprintf("the database can't tell whether ties allow that (%v)", err)
		case right:
			return Result{Forgiven: true}, nil
		case !agrees && w.round != "":
			rerounded = append(rerounded, v.query)
		case !agrees, v.open, v.unsorted && !c.anyOrder:
			doubt = "ties give the SELECT several results; without ties, every ORDER BY ends with a key"
		}
	}
	if doubt == "" && computes(lex(c.dialect, c.Select)) {
		small, err := c.mayBeRounding(ctx, plain, rerounded, last)
		if err != nil {
			return Result{}, err
		}
		if small {
			doubt = "rounding, or the choice among equal values, may explain that"
		}
	}
	if doubt != "" {
		return doubtful(found.rows[0], doubt), nil
	}
	return Result{Wrong: found.rows}, nil
}

// try reports whether the view has the rows of a variant, and if not, whether the variant agrees with
// the plain SELECT. If last is not nil, both queries lack that limit.
func (c *checker) try(ctx context.Context, plain, variant *query, last *limit) (right, agrees bool, err error) {
	if last != nil {
		right, err = c.within(ctx, variant, last)
	} else {
		var found difference
		found, err = c.compareStored(ctx, variant.String())
		right = found.none()
	}
	if right || err != nil {
		return right && err == nil, false, err
	}
	if variant.String() == plain.String() {
		return false, true, nil
	}
	agrees, err = c.equal(ctx, plain.String(), variant.String())
	return false, agrees, err
}

// attempt runs queries that the database may refuse. The transaction can continue afterwards.
func (c *checker) attempt(ctx context.Context, queries func() error) error {
	if c.dialect != sqldialect.PostgreSQL {
		return queries()
	}
	if _, err := c.tx.ExecContext(ctx, "SAVEPOINT waltz_verify"); err != nil {
		return err
	}
	err := queries()
	_, undone := c.tx.ExecContext(ctx, "ROLLBACK TO waltz_verify; RELEASE waltz_verify")
	return errors.Join(err, undone)
}
