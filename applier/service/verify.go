package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/preflight"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/replay"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/rowdiff"
	"github.com/waltz-log/waltz/internal/text/plural"
)

// Verify replays the log in memory, and compares every row and index entry of the program's Version with the
// result. It finds edited functions, and rows that were changed by hand. It also compares each report with its
// SELECT. Instances may run meanwhile. It stores its verdict with the tables, if the user may write there. So waltz
// status learns of a difference, or forgets the damage that was known.
// It logs its progress. If the rows need more than [Options.MemoryMax], it reads the log several times.
//
// Differences are part of the result: see [Verification.OK]. An error means that Verify could not check.
func Verify(ctx context.Context, o Options, all ...Event) (*Verification, error) {
	return withCandidate(ctx, o, all, verifyAndRecord)
}

// VerifyReadOnly is like [Verify], but does not store its verdict.
func VerifyReadOnly(ctx context.Context, o Options, all ...Event) (*Verification, error) {
	return withCandidate(ctx, o, all, verifyTables)
}

func withCandidate(ctx context.Context, o Options, all []Event, verify func(context.Context, candidate) (*Verification, error)) (*Verification, error) {
	c, err := newCandidate(ctx, o, all, nil)
	if err != nil {
		return nil, err
	}

	v, err := verify(ctx, c)
	if err != nil {
		err = fmt.Errorf("verify service %s, version %d: %w", o.Name, c.options.Version, err)
	}
	return v, errors.Join(err, c.log.Close())
}

func verifyTables(ctx context.Context, c candidate) (*Verification, error) {
	result, record, err := preflight.Replay(ctx, c.forChecks())
	if err != nil {
		return nil, err
	}

	v := &Verification{
		Service: c.name, Version: c.options.Version, DeadLetters: result.Letters, KnownDamage: record.Damaged,
		Tables: []VerifiedTable{}, Indexes: []VerifiedIndex{}, Checks: []VerifiedCheck{}, Unchecked: []string{},
		appliedVoids: result.AppliedVoids,
	}
	for _, table := range c.program.Tables {
		was := record.Tables[table.Name]
		switch t := xslices.Find(result.Tables, func(t *replay.Table) bool { return t.Table == table }); {
		case t != nil:
			v.addTable(t)
		case was != nil && was.Written:
			return nil, fmt.Errorf("the table %s has other columns than this build: verify with the build that serves", table.Name)
		default:
			v.leaveOut("table "+table.Name, fmt.Sprintf("the table %s: this build has not created it yet", table.Name))
		}
	}
	for _, k := range c.program.Kinds {
		v.addKind(k, result.Of(k))
	}
	v.Equal = v.rowsEqual()

	if err := v.addFollowed(ctx, c, record); err != nil {
		return nil, err
	}
	v.addReports(ctx, c)
	if err := context.Cause(ctx); err != nil {
		return nil, err
	}
	return v, nil
}

// Verification is the result of [Verify].
type Verification struct {
	Service     string          `json:"service"`
	Version     int             `json:"version"`
	Equal       bool            `json:"ok"`
	DeadLetters int             `json:"dead_letters"` // open or discarded; the replay skips them, as the tables have
	Tables      []VerifiedTable `json:"tables"`
	Indexes     []VerifiedIndex `json:"indexes"`
	Kinds       []VerifiedKind  `json:"kinds"`
	Checks      []VerifiedCheck `json:"checks"`
	Unchecked   []string        `json:"unchecked"`             // what Verify can't judge, with the reason
	KnownDamage time.Time       `json:"known_damage,omitzero"` // when rows were last recorded as differing
	// Incomplete names the checks that Unchecked is about. The command verify fails for each that --skip does not name.
	Incomplete []string `json:"incomplete,omitempty"`
	// Unresolved names the earlier differences that waltz status keeps, because their checks have not run. It is set
	// only if the verdict is recorded.
	Unresolved []string `json:"unresolved,omitempty"`
	// NotRecorded says why [Verify] could not store the verdict, as on a standby or with a role that may only read.
	NotRecorded string `json:"not_recorded,omitempty"`

	excused int64    // rows that differ, and are not judged
	ownSQL  []string // the entries of Unchecked that VerifySQL answers

	appliedVoids replay.AppliedVoids
}

// VerifiedTable counts the rows of a table that differ from the replay.
type VerifiedTable struct {
	Name      string          `json:"name"`
	Rows      int64           `json:"rows"`    // in the database
	Missing   int64           `json:"missing"` // only the replay has them
	Surplus   int64           `json:"surplus"` // only the database has them
	Differing int64           `json:"differing"`
	Examples  []RowDifference `json:"examples,omitempty"` // at most 20
}

// RowDifference names a row that differs from the replay.
type RowDifference struct {
	Key     string   `json:"key"`
	Problem string   `json:"problem"`           // missing, surplus or differing
	Columns []string `json:"columns,omitempty"` // of a differing row
}

// VerifiedIndex counts the entries of an index that don't match the rows in the database.
type VerifiedIndex struct {
	Name    string `json:"name"`
	Missing int64  `json:"missing"`
	Surplus int64  `json:"surplus"`
}

// VerifiedKind counts the transactions of a kind that the tables have applied, and a rebuild would not apply.
type VerifiedKind struct {
	Name         string `json:"name"`
	Transactions int64  `json:"transactions"` // all that were replayed
	Undecodable  int64  `json:"undecodable"`
	Refused      int64  `json:"refused"`
	OtherKeys    int64  `json:"other_keys"`      // the function names other rows than the transaction has locked
	First        string `json:"first,omitempty"` // of those three, as PARTITION:ID
}

func (v *Verification) addTable(t *replay.Table) {
	v.Tables = append(v.Tables, VerifiedTable{
		Name: t.Name, Rows: t.Stored, Missing: t.Result.Missing, Surplus: t.Result.Surplus, Differing: t.Result.Different,
		Examples: xslices.Map(t.Result.Examples, func(d rowdiff.Difference) RowDifference { return RowDifference{d.Key, d.Problem, d.Columns} }),
	})
	for _, excuse := range slices.Sorted(maps.Keys(t.Excused)) {
		v.leaveOut("table "+t.Name, preflight.ExcusedRows(t, excuse))
		v.excused += t.Excused[excuse]
	}
	for _, ix := range t.Lookups {
		if e := xslices.Find(t.Entries, func(e *replay.Entries) bool { return e.Index == ix }); e != nil {
			v.Indexes = append(v.Indexes, VerifiedIndex{ix.String(), e.Missing, e.Surplus})
		} else {
			v.leaveOut("index "+ix.String(), fmt.Sprintf("the index %s: it is not filled yet", ix))
		}
	}
}

func (v *Verification) addKind(k *model.Kind, calls replay.Calls) {
	kind := VerifiedKind{Name: k.Name, Transactions: calls.Transactions, Undecodable: calls.Undecodable.N, Refused: calls.Refused.N, OtherKeys: calls.OtherKeys.N}
	if calls.Edited() {
		all := calls.Undecodable
		all.Add(calls.Refused)
		all.Add(calls.OtherKeys)
		kind.First = all.First.String()
	}
	v.Kinds = append(v.Kinds, kind)
	if k.Apply != nil {
		v.leaveOut(checkOwnSQL, preflight.OwnSQLUnchecked(k))
		v.ownSQL = append(v.ownSQL, preflight.OwnSQLUnchecked(k))
	}
}

// leaveOut notes what a check can't judge.
func (v *Verification) leaveOut(check, text string) {
	v.Unchecked = append(v.Unchecked, text)
	v.Incomplete = xslices.AppendNew(v.Incomplete, check)
}

// OK reports whether everything that was checked is right. See also [Verification.Incomplete].
func (v *Verification) OK() bool { return v.Equal }

func (v *Verification) rowsEqual() bool { return len(v.differences()) == 0 }

// String returns the result for a terminal. It has keys of rows, and other values only for reports and own SQL.
func (v *Verification) String() string {
	var rows, transactions int64
	for _, t := range v.Tables {
		rows += t.Rows
	}
	for _, k := range v.Kinds {
		transactions += k.Transactions
	}
	lines := []string{fmt.Sprintf("service %s, version %d: compared %s in %s with a replay of %s",
		v.Service, v.Version, plural.Count(rows, "row"), plural.Count(len(v.Tables), "table"), plural.Count(transactions, "transaction"))}
	if v.DeadLetters > 0 {
		lines = append(lines, "skipped, as in the tables: "+plural.Count(v.DeadLetters, "dead letter"))
	}
	lines = append(lines, v.differences()...)
	for _, check := range v.Checks {
		lines = append(lines, check.lines()...)
	}
	for _, text := range v.Unchecked {
		lines = append(lines, "not checked: "+text)
	}
	if known := !v.KnownDamage.IsZero(); known == v.rowsEqual() || v.NotRecorded != "" {
		lines = append(lines, "waltz status does not know this result: "+cmp.Or(v.NotRecorded, "verify again, without --record=false"))
	}
	if len(v.Unresolved) > 0 {
		lines = append(lines, fmt.Sprintf("waltz status keeps the earlier differences in %q, which were not checked again", v.Unresolved))
	}
	verdict := "no differences"
	if v.excused > 0 {
		verdict = "no differences, except in " + plural.Count(v.excused, "row") + " that a rebuild would change"
	}
	if !v.OK() {
		verdict = "the declared tables agree with the log, but another check is WRONG"
	}
	if !v.rowsEqual() {
		verdict = "the tables differ from the log: if a function was edited, run plan for the remedy; otherwise undo the change and verify again, or raise Options.Version, which builds new tables"
	}
	if !v.rowsEqual() && len(v.appliedVoids) > 0 {
		verdict = fmt.Sprintf("the tables differ from the log, and have applied %s: raise Options.Version and Options.Fence, which builds new tables", v.appliedVoids)
	}
	return strings.Join(append(lines, verdict), "\n") + "\n"
}

func (v *Verification) differences() (lines []string) {
	for _, t := range v.Tables {
		if counts := (rowdiff.Result{Missing: t.Missing, Surplus: t.Surplus, Different: t.Differing}); counts.Wrong() > 0 {
			lines = append(lines, fmt.Sprintf("table %s: %s", t.Name, counts))
		}
		for _, e := range t.Examples {
			lines = append(lines, "  "+rowdiff.Difference{Key: e.Key, Problem: e.Problem, Columns: e.Columns}.String())
		}
	}
	for _, ix := range v.Indexes {
		if ix.Missing != 0 || ix.Surplus != 0 {
			lines = append(lines, fmt.Sprintf("index %s: %d missing, %d surplus", ix.Name, ix.Missing, ix.Surplus))
		}
	}
	for _, k := range v.Kinds {
		if k.First != "" {
			lines = append(lines, fmt.Sprintf("kind %q: %d undecodable, %d refused, %d with other keys, first %s", k.Name, k.Undecodable, k.Refused, k.OtherKeys, k.First))
		}
	}
	return lines
}
