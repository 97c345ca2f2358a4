package viewstate

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// ViewKindsTable is the table in which a view with handlers remembers its kinds. A service keeps only its
// alarms there, and a sink its [SkipRecord].
const ViewKindsTable = "waltz_view_kinds"

// Fact is something that a view remembers about a kind.
type Fact string

// The facts, as they are stored. Each is one row, with a detail.
const (
	// Handled means that a release has a handler for the kind. The detail is the kind's name.
	Handled Fact = "handled"
	// Ignored means that a release has once declared that it skips the kind.
	Ignored Fact = "ignored"
	// Dropped means that the first such release came after one with a handler, and has ended [Handled].
	Dropped Fact = "dropped"
	// Former means that [Handled] has once ended. So the tables may have some transactions of the kind, and lack others.
	Former Fact = "former"
	// Skipped means that the mark has passed a transaction of the kind without a handler. The detail is the
	// position of one such transaction.
	Skipped Fact = "skipped"
	// Excused means that the first handler came late on purpose. The detail has the marks of that moment, as JSON.
	Excused Fact = "excused"
	// Applied means that a handler has applied a transaction of the kind. The detail is the kind's name.
	Applied Fact = "applied"
	// Unverified means that an earlier release of Waltz has filled the tables, and may have dropped fields and skipped
	// kinds with locks. A verification ends it. Its header is 0, and means nothing.
	Unverified Fact = "unverified"
	// Lenient is what an instance of 0.9.0 stores at its start if it drops fields. The next start of a later release
	// turns it into [Unverified]. A verification does not end it, because such an instance may be the one that runs.
	Lenient Fact = "edition 1"
	// Accepted means that an operator has ended [Unverified] without a verification. The detail says who, when and why.
	Accepted Fact = "accepted"
)

// fieldPrefix begins the facts of [AppliedField].
const fieldPrefix = "."

// AppliedField returns the fact that a handler has applied a transaction with some field. The detail is the field's
// path. The fact has only a hash of the path, because its column takes 16 characters.
func AppliedField(path string) Fact { return hashedFact(fieldPrefix, path) }

func hashedFact(prefix, text string) Fact {
	sum := sha256.Sum256([]byte(text))
	return Fact(prefix + hex.EncodeToString(sum[:7]))
}

// IsField reports whether a fact is a result of [AppliedField].
func (f Fact) IsField() bool { return strings.HasPrefix(string(f), fieldPrefix) }

// KindFact identifies a row of a view in [ViewKindsTable].
type KindFact struct {
	Header txn.Header
	Fact   Fact
}

// KindFacts has the details of what a view remembers.
type KindFacts map[KindFact]string

// Has reports whether the view remembers a fact about a kind.
func (k KindFacts) Has(h txn.Header, f Fact) bool {
	_, has := k[KindFact{h, f}]
	return has
}

// AwaitsVerification reports whether the view has the fact [Unverified] or [Lenient].
func (k KindFacts) AwaitsVerification() bool { return k.Has(0, Unverified) || k.Has(0, Lenient) }

// EverHandled reports whether a release has, or has had, a handler for a kind.
func (k KindFacts) EverHandled(h txn.Header) bool { return k.Has(h, Handled) || k.Has(h, Former) }

// With returns the kinds that have a fact, in ascending order.
func (k KindFacts) With(f Fact) (all []txn.Header) {
	for one := range k {
		if one.Fact == f {
			all = append(all, one.Header)
		}
	}
	slices.Sort(all)
	return all
}

// Missed returns the kinds that one release handles, and of which another has skipped transactions.
func (k KindFacts) Missed() []txn.Header {
	return slices.DeleteFunc(k.With(Skipped), func(h txn.Header) bool { return !k.Has(h, Handled) })
}

// Word returns how options and commands name a handled kind: by its name if the header comes from that, and
// otherwise by its header.
func (k KindFacts) Word(h txn.Header) string {
	if name := k[KindFact{h, Handled}]; txn.HeaderOf(name) == h {
		return name
	}
	return strconv.Itoa(int(h))
}

// Describe names a handled kind for people.
func (k KindFacts) Describe(h txn.Header) string {
	name := k[KindFact{h, Handled}]
	switch {
	case name == "":
		return fmt.Sprint("with the header ", h)
	case txn.HeaderOf(name) == h:
		return strconv.Quote(name)
	}
	return fmt.Sprintf("%q (header %d)", name, h)
}

// SkippedAt returns the position in the detail of [Skipped].
func (k KindFacts) SkippedAt(h txn.Header) (p txn.Partition, id txn.ID) {
	_, _ = fmt.Sscanf(k[KindFact{h, Skipped}], "%d:%d", &p, &id) // it fails if there is no such fact
	return p, id
}

// ExcusedMarks returns the marks up to which the view lacks a kind on purpose, or nil.
func (k KindFacts) ExcusedMarks(h txn.Header) (marks map[txn.Partition]txn.ID) {
	_ = json.Unmarshal([]byte(k[KindFact{h, Excused}]), &marks) // it fails if there is no such fact
	return marks
}

// ExcuseDetail returns the detail of [Excused] for the marks of a view.
func ExcuseDetail(marks []Mark) string {
	ends := map[txn.Partition]txn.ID{}
	for _, m := range marks {
		ends[m.Partition] = m.HighWaterMark
	}
	text, _ := json.Marshal(ends) // numbers can't fail
	return string(text)
}

// HasViewKinds reports whether [ViewKindsTable] exists, and the user may read it.
func (s Store) HasViewKinds(ctx context.Context) (bool, error) {
	return sqlcatalog.On(s.conn, s.dialect).Readable(ctx, ViewKindsTable)
}

// HasViewWithHandlers reports whether any view but a sink has stored a fact. It reports false if the table can't be used.
func (s Store) HasViewWithHandlers(ctx context.Context) (bool, error) {
	return ifReadable(ctx, sqlcatalog.On(s.conn, s.dialect), ViewKindsTable, func(ctx context.Context) (bool, error) {
		var facts int64
		err := s.each(ctx, ViewKindsTable, `SELECT count(*) FROM waltz_view_kinds WHERE fact NOT LIKE 'sink:%'`, nil, []any{&facts}, nil)
		return facts > 0, err
	})
}

// KindFacts returns what a view remembers. The table must exist.
func (s Store) KindFacts(ctx context.Context, v View) (KindFacts, error) {
	const query = `SELECT header, fact, detail FROM waltz_view_kinds WHERE name = ? AND version = ?`
	all := KindFacts{}
	var header int64
	var fact, detail string
	err := s.each(ctx, ViewKindsTable, query, []any{v.Name, v.Version}, []any{&header, &fact, &detail}, func() {
		all[KindFact{txn.Header(header), Fact(fact)}] = detail
	})
	return all, err
}

// OptionalKindFacts is like [Store.KindFacts], but returns none if the table can't be used.
func (s Store) OptionalKindFacts(ctx context.Context, v View) (KindFacts, error) {
	has, err := s.HasViewKinds(ctx)
	if err != nil || !has {
		return nil, err
	}
	return s.KindFacts(ctx, v)
}

// ProbeViewKinds fails unless the user may change [ViewKindsTable]. It changes no row.
func (s Store) ProbeViewKinds(ctx context.Context) error {
	const insert = `INSERT INTO waltz_view_kinds (name, version, header, fact, detail) SELECT '', 0, 0, '', '' FROM (SELECT 1) AS one WHERE 1 = 0`
	if err := s.exec(ctx, ViewKindsTable, insert+keepFact(s.dialect)); err != nil {
		return err
	}
	return s.exec(ctx, ViewKindsTable, `DELETE FROM waltz_view_kinds WHERE 1 = 0`)
}

func keepFact(d sqldialect.Dialect) string {
	if d == sqldialect.MySQL {
		return " ON DUPLICATE KEY UPDATE header = header"
	}
	return " ON CONFLICT DO NOTHING"
}

// AddKindFacts returns the statement that stores facts, unless they exist. It has no arguments. The rows
// are in order, so that the batches of two partitions can't deadlock.
func AddKindFacts(d sqldialect.Dialect, v View, facts KindFacts) string {
	sorted := slices.SortedFunc(maps.Keys(facts), func(a, b KindFact) int {
		return cmp.Or(cmp.Compare(a.Header, b.Header), strings.Compare(string(a.Fact), string(b.Fact)))
	})
	rows := xslices.Join(sorted, ", ", func(f KindFact) string {
		return fmt.Sprintf("(%s, %d, %d, '%s', %s)", d.QuoteText(v.Name), v.Version, f.Header, f.Fact, d.QuoteText(facts[f]))
	})
	return "INSERT INTO waltz_view_kinds (name, version, header, fact, detail) VALUES " + rows + keepFact(d)
}

// EditKindFacts lets edit change what a view remembers, while no batch runs. Call it in a transaction.
//
// It raises the view's epochs, so every instance reads the facts again before its next batch. That is not
// needed for the first facts, because each instance that reads them has stored its own.
func (s Store) EditKindFacts(ctx context.Context, v View, edit func(KindFacts, []Mark)) error {
	if err := s.LockMarks(ctx, v); err != nil {
		return err
	}
	marks, err := s.Marks(ctx, v)
	if err != nil {
		return err
	}
	before, err := s.KindFacts(ctx, v)
	if err != nil {
		return err
	}

	after := maps.Clone(before)
	edit(after, marks)
	if maps.Equal(before, after) {
		return nil
	}

	if err := s.DeleteKindFacts(ctx, v); err != nil {
		return err
	}
	if len(after) > 0 {
		if err := s.conn.Exec(ctx, AddKindFacts(s.dialect, v, after)); err != nil {
			return fmt.Errorf("write %s: %w", ViewKindsTable, err)
		}
	}
	if len(before) == 0 {
		return nil
	}
	return s.RaiseEpochs(ctx, v)
}

// RaiseEpochs makes every instance of a view read its state again, and forget its values.
func (s Store) RaiseEpochs(ctx context.Context, v View) error {
	return s.exec(ctx, MarksTable, `UPDATE waltz_high_water_marks SET epoch = epoch + 1 WHERE name = ? AND version = ?`, v.Name, v.Version)
}

// MarkVerified ends the facts [Unverified] and [Accepted].
func (s Store) MarkVerified(ctx context.Context, v View) error {
	has, err := s.HasViewKinds(ctx)
	if err != nil || !has {
		return err
	}
	const remove = `DELETE FROM waltz_view_kinds WHERE name = ? AND version = ? AND fact IN (?, ?)`
	return s.exec(ctx, ViewKindsTable, remove, v.Name, v.Version, string(Unverified), string(Accepted))
}

// DeleteKindFacts deletes all that a view remembers.
func (s Store) DeleteKindFacts(ctx context.Context, v View) error {
	return s.exec(ctx, ViewKindsTable, `DELETE FROM waltz_view_kinds WHERE name = ? AND version = ?`, v.Name, v.Version)
}
