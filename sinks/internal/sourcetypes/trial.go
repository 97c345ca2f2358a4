package sourcetypes

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/waltz-log/waltz/internal/sql/plain"
	"github.com/waltz-log/waltz/sinks/internal/pgtree"
)

// trial lets the target compile SELECTs. Each mirror and each SELECT becomes a view with a name of the trial.
type trial struct {
	Target
	tx *sql.Tx

	created     []plain.View // by the names that SELECTs use
	sourceNames []string     // pairs: the copy of a type or a collation, and the name of its original
}

// refusal is an error that the text of a statement has caused.
type refusal struct {
	code, message string
	word          string // at its position
	label         bool   // an enum lacks a label
}

// remedy returns the end of a message: the usual one, unless the cause is known better.
func (r *refusal) remedy(usual string) string {
	if r.label {
		return ": write a label that the enum has now; a view does not follow a renamed label"
	}
	return usual
}

// refusalOf returns an error of a statement as a refusal, or else as it is.
func refusalOf(err error, statement string) (*refusal, error) {
	const noPrivilege = "42501"
	e, is := errors.AsType[*pgconn.PgError](err)
	if !is || e.Code == noPrivilege || !slices.Contains([]string{"0A", "22", "42", "54"}, e.Code[:2]) && (e.Code[:2] != "3F" || e.Position == 0) {
		return nil, err
	}
	return &refusal{e.Code, e.Message, wordAt(statement, e.Position), e.Routine == "enum_in"}, nil
}

// try executes a statement. After a refusal, the transaction continues.
func (t *trial) try(ctx context.Context, statement string) (*refusal, error) {
	if _, err := t.tx.ExecContext(ctx, "SAVEPOINT waltz_try"); err != nil {
		return nil, err
	}
	_, failed := t.tx.ExecContext(ctx, statement)
	refused, err := refusalOf(failed, statement)
	if err != nil {
		return nil, err
	}
	end := "RELEASE waltz_try"
	if refused != nil {
		end = "ROLLBACK TO waltz_try; " + end
	}
	_, err = t.tx.ExecContext(ctx, end)
	return refused, err
}

// read runs a query that gives one JSON value.
func (t *trial) read(ctx context.Context, into any, query string) error {
	var text []byte
	if err := t.tx.QueryRowContext(ctx, query).Scan(&text); err != nil || text == nil {
		return err
	}
	return json.Unmarshal(text, into)
}

func (t *trial) has(name string) bool {
	return slices.ContainsFunc(t.created, func(v plain.View) bool { return v.Name == name })
}

// create creates the view for a name, and returns its own name.
func (t *trial) create(ctx context.Context, name, query string) (string, *refusal, error) {
	own := t.prefix() + strconv.Itoa(len(t.created))
	refused, err := t.try(ctx, "CREATE VIEW "+own+" AS "+query)
	if refused == nil && err == nil {
		t.created = append(t.created, plain.View{Name: name, SQL: "SELECT * FROM " + own})
	}
	return own, refused, err
}

// readable returns a text with the source's names instead of those of their copies.
func (t *trial) readable(text string) string {
	return strings.NewReplacer(t.sourceNames...).Replace(text)
}

// compiled is a SELECT as the target understands it.
type compiled struct {
	name  string // of its view
	query string
	tree  *pgtree.Node
	calls []call
	types map[pgtree.OID]string // the names in pg_type, as the source has them
}

func (t *trial) compile(ctx context.Context, query plain.View) (*compiled, *refusal, error) {
	v := &compiled{query: plain.Bind(postgres, "", query.Reads(t.created), query)}
	name, refused, err := t.create(ctx, query.Name, v.query)
	if refused != nil || err != nil {
		return nil, refused, err
	}
	v.name = name
	if v.tree, err = t.treeOf(ctx, name); err != nil {
		return nil, nil, err
	}
	return v, nil, t.findCalls(ctx, v)
}

func (t *trial) treeOf(ctx context.Context, view string) (*pgtree.Node, error) {
	var text string
	err := t.tx.QueryRowContext(ctx, fmt.Sprintf("SELECT ev_action::text FROM pg_rewrite WHERE ev_class = '%s'::regclass", view)).Scan(&text)
	return pgtree.Parse(text), err
}

// dependsOn reports whether a setting decides what the literals of a view mean. It compiles the view
// again with another value.
func (t *trial) dependsOn(ctx context.Context, v *compiled, setting, value string) (bool, error) {
	if _, err := t.tx.ExecContext(ctx, fmt.Sprintf("SAVEPOINT waltz_setting; SET LOCAL %s = %s", setting, literal(value))); err != nil {
		return false, err
	}
	other := t.prefix() + "other"
	refused, err := t.try(ctx, "CREATE VIEW "+other+" AS "+v.query)
	if err != nil {
		return false, err
	}
	depends := refused != nil
	if !depends {
		tree, err := t.treeOf(ctx, other)
		if err != nil {
			return false, err
		}
		depends = !slices.Equal(constantsOf(tree), constantsOf(v.tree))
	}
	_, err = t.tx.ExecContext(ctx, "ROLLBACK TO waltz_setting; RELEASE waltz_setting")
	return depends, err
}

func constantsOf(tree *pgtree.Node) (all []string) {
	tree.Walk(func(n *pgtree.Node, _ []*pgtree.Node) {
		if id := n.Field("consttype").Number(); slices.Contains(timeTypes, id) || slices.Contains(intervalTypes, id) {
			all = append(all, string(n.Bytes()))
		}
	})
	return all
}
