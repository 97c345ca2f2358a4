package ownsql

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"reflect"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/applier/service/internal/deciding/spelling"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/waltz"
)

// inspectCollations finds out how the database compares the keys of each entity. An entity that no kind names
// never changes, so its spellings can't contradict each other.
func (c *Checker) inspectCollations(ctx context.Context, conn sqltable.Conn) error {
	c.collations = map[waltz.LockName]*collation{}
	for name, twins := range c.Program.Subjects {
		sp := &collation{}
		for _, twin := range twins {
			if twin.Entity == nil || !twin.Entity.HasStringKey() {
				continue
			}
			columns, err := c.keyColumns(ctx, conn, twin)
			if err != nil {
				return err
			}
			sp.columns = append(sp.columns, columns...)
		}
		for _, j := range spelling.Judges(string(name), sp.columns) {
			if err := c.openJudge(ctx, conn, name, sp, j); err != nil {
				return err
			}
		}
		if len(sp.columns) > 0 {
			c.collations[name] = sp
		}
	}
	return nil
}

func (c *Checker) openJudge(ctx context.Context, conn sqltable.Conn, name waltz.LockName, sp *collation, j *spelling.Judge) error {
	catalog := sqlcatalog.On(conn, c.Dialect)
	exists, created := catalog.Exists(ctx, j.Table)
	if !exists {
		created = catalog.Create(ctx, j.Create())
	}
	const problem = "the database takes several spellings of a key for one, and locks don't"
	if err := j.Try(ctx, conn); err != nil {
		return fmt.Errorf("entity %s: %s, and the service can't record the spellings in %s: run migrate as the owner, and grant SELECT, INSERT and UPDATE on that table; or %s: %w",
			name, problem, j.Table, c.exactRemedy(ctx, conn), errors.Join(created, err))
	}

	about := []any{"entity", name, "comparison", j.Column().String(), "remedy", c.exactRemedy(ctx, conn), "table", j.Table}
	c.Logger.Warn(problem+": the first spelling wins, others are refused, and each new key costs a write", about...)
	sp.judges = append(sp.judges, j)
	return nil
}

func (c *Checker) exactRemedy(ctx context.Context, conn sqltable.Conn) string {
	column := "TEXT without a collation"
	if c.Dialect == sqldialect.MySQL {
		column = "VARCHAR with COLLATE utf8mb4_nopad_bin"
		if v, _ := sqltable.Strings(ctx, conn, 1, "SELECT VERSION()"); len(v) > 0 && !strings.Contains(v[0][0], "MariaDB") { // it is only for a message
			column = "VARCHAR with COLLATE utf8mb4_0900_bin"
		}
	}
	return "make the column " + column + ", and compare it with the key as it is; or use a Table; Entity.Normalize makes spellings meet"
}

// probeKeys are tried one after the other, because a function may check or parse its key.
var probeKeys = [...]string{"7A1b2C3d-4E5f-4A6b-8C7d-9E0f1A2b3C4d", "7a1b2c3d-4e5f-4a6b-8c7d-9e0f1a2b3c4d", "Qz7", "7041776"}

// keyColumns calls the function of an entity without a database, and returns the columns that its queries compare with the key.
func (c *Checker) keyColumns(ctx context.Context, conn sqltable.Conn, of *model.Subject) (all []*spelling.Column, _ error) {
	const unknown = "the service can't tell how the database compares the keys of an entity: if it takes two spellings for one, decisions can contradict each other"
	asks := false
	for _, key := range probeKeys {
		r := &recorder{}
		_ = model.Recovered(func() error { // only its queries matter
			_, err := of.Entity.Load(ctx, model.View{SQL: r, Dialect: c.Dialect}, key)
			return err
		})
		for _, q := range r.queries {
			found, err := spelling.Find(ctx, conn, c.Dialect, q.text, placesOf(key, q.args))
			if err != nil {
				return nil, c.skipCheck(ctx, err, unknown, "entity", of.LockName)
			}
			all = append(all, found...)
		}
		asks = asks || r.native || len(r.queries) > 0
		if len(all) > 0 {
			return all, nil
		}
	}
	if asks && c.Dialect == sqldialect.MySQL { // the others are exact unless somebody asks for something else
		c.Logger.Warn(unknown, "entity", of.LockName, "remedy", c.exactRemedy(ctx, conn))
	}
	return nil, nil
}

// placesOf returns the placeholders that get a key, as [spelling.Find] needs them.
func placesOf(key string, args []any) map[string]string {
	places := map[string]string{}
	var note func(place string, v reflect.Value)
	note = func(place string, v reflect.Value) {
		switch kind := v.Kind(); {
		case !v.IsValid():
		case kind == reflect.Pointer, kind == reflect.Interface:
			note(place, v.Elem())
		case v.Type() == reflect.TypeFor[sql.NamedArg]():
			note(v.FieldByName("Name").String(), v.FieldByName("Value"))
		case kind == reflect.Map: // named arguments of pgx
			for each := v.MapRange(); each.Next(); {
				note(each.Key().String(), each.Value())
			}
		case kind == reflect.Slice && v.Len() == 1:
			note(place, v.Index(0))
		default:
			text := fmt.Sprint(v)
			if kind == reflect.String {
				text = v.String()
			}
			switch text {
			case key:
				places[place] = ""
			case strings.ToLower(key):
				places[place] = "lower"
			case strings.ToUpper(key):
				places[place] = "upper"
			}
		}
	}
	for i, arg := range args {
		note(strconv.Itoa(i+1), reflect.ValueOf(arg))
	}
	return places
}

// recorder is an SQL without a database. It notes the queries.
type recorder struct {
	queries []recorded
	native  bool
}

type recorded struct {
	text string
	args []any
}

// recordedMax ends a function that would ask forever.
const recordedMax = 16

func (r *recorder) Exec(_ context.Context, query string, args ...any) error {
	if len(r.queries) == recordedMax {
		return errors.New("there is no database")
	}
	r.queries = append(r.queries, recorded{query, args})
	return nil
}

// QueryRow seems to find a row, so that the function continues to its next query.
func (r *recorder) QueryRow(ctx context.Context, query string, args ...any) model.Row {
	return noRows{r.Exec(ctx, query, args...)}
}

func (r *recorder) Query(ctx context.Context, query string, args ...any) (model.Rows, error) {
	return noRows{}, r.Exec(ctx, query, args...)
}

func (r *recorder) Native() any {
	r.native = true
	return nil
}

type noRows struct{ err error }

func (noRows) Next() bool          { return false }
func (n noRows) Scan(...any) error { return n.err }
func (noRows) Err() error          { return nil }
func (noRows) Close() error        { return nil }
