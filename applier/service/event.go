package service

import (
	"context"
	"errors"
	"reflect"
	"slices"

	"github.com/waltz-log/waltz/applier/service/internal/deciding/patterns"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/findings"
	"github.com/waltz-log/waltz/applier/service/internal/running/extension"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/internal/servicestate/horizon"
	records "github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz"
)

// Event is a kind of transaction, with everything that the service needs to know about it. [Apply], [On], [Follow]
// and [Ignore] return an Event. [Then] and [Effect] return an Event that is a reaction to a kind.
type Event struct {
	reaction  *reaction                      // if it is set, only kind.FromNowOn and kind.Ignoring count, too
	extension extension.Declaration[Options] // if it is set, nothing else counts

	kind model.Declaration
}

func newEvent[T any](kind waltz.Kind[T]) Event {
	return Event{kind: model.Declaration{
		Name: kind.Name, Header: kind.Header, Type: reflect.TypeFor[T](), JSON: kind.Codec == nil || kind.Codec == waltz.JSON[T](),
		Encode: func(v any) ([]byte, error) {
			var tx waltz.Transaction
			err := kind.Put(&tx, v.(T))
			return tx.Data, err
		},
		Decode: func(c waltz.Committed) (any, error) {
			r, err := kind.Decode(c)
			return r.Value, err
		},
	}}
}

// newProgram checks what a service declares.
func newProgram(all []Event) (_ *model.Program, reactions []*reaction, mistakes error) {
	kinds := []model.Declaration{{Header: records.Header, Ignored: true}, {Header: fence.Header, Ignored: true}, {Header: horizon.Header, Ignored: true}}
	kinds = append(kinds, Ignore(patterns.Kind).kind)
	for _, e := range all {
		if e.reaction == nil && e.extension == nil {
			kinds = append(kinds, e.kind)
		}
	}
	program, err := model.NewProgram(kinds)
	if err != nil {
		return nil, nil, err
	}
	for _, e := range all {
		if e.reaction == nil {
			continue
		}
		declared := *e.reaction
		declared.ignoring = e.kind.Ignoring
		r, err := declared.bound(program, reactions)
		if err != nil {
			mistakes = errors.Join(mistakes, findings.About(findings.Reaction, e.reaction.name, err))
			continue
		}
		r.fromNowOn = e.kind.FromNowOn
		reactions = append(reactions, r)
		program.Spread = program.Spread || r.cause != nil && r.cause.Follows // its outcomes are beside their causes
	}
	return program, reactions, errors.Join(mistakes, checkExtension(program, all))
}

// Apply declares a kind of transaction, and what it does to the rows of some tables. Its data is a T, as JSON.
// [Decision.Put] finds the kind by the Go type T, so each kind needs a type of its own. The log keeps transactions
// forever. So never use a name again for something else, and change T only by adding fields.
//
// write calls methods such as [Table.Insert] and [Table.Update]. It is called before the append, to find the locks
// and to check the new rows, and again on each instance and in each rebuild. So which rows write names must depend
// only on the transaction. What write does to a row must depend only on the transaction and on that row. It must not
// change value. A [Sandbox] looks for violations. To notice an edit, Open and running instances also call write for
// some old transactions, with any row that the program has made, and discard the results.
//
// A transaction that still can't be applied becomes a dead letter, whatever [Options.Policy] is. Only another
// program can append such a transaction. None of its changes are made. Its rows are blocked, and all other rows stay
// usable.
//
// The same kind may also be declared with [On], for tables with your own SQL. That SQL sees the new rows.
func Apply[T any](name string, write func(w *Writes, value T), tables ...AnyTable) Event {
	return ApplyKind(waltz.NewKind[T](name), write, tables...)
}

// ApplyKind is like [Apply], for a kind with another header or codec.
func ApplyKind[T any](kind waltz.Kind[T], write func(w *Writes, value T), tables ...AnyTable) Event {
	e := newEvent(kind)
	e.kind.Write = func(w *model.Writes, v any) { write((*Writes)(w), v.(T)) }
	for _, t := range tables {
		e.kind.Subjects = append(e.kind.Subjects, &t.untyped().Subject)
	}
	return e
}

// On declares a kind of transaction that your own SQL applies. [Apply] says what name and T are.
//
// apply brings a committed transaction into the tables. It is called for each transaction in the order of
// the log, and it must always do the same: it uses tx.Time and not the clock, and tx.ID and not a
// new number. It decides nothing, and changes nothing but the tables. The transaction's effects and
// its position in the log are committed together, so nothing is applied twice.
//
// apply may also be called for a transaction that is not committed yet, in an SQL transaction that is rolled back.
// Such a dry run is made for a value unlike all earlier values, such as a longer string. If a column can't hold the
// value, the request is refused with [Invalid]. [Options.NoRehearsals] turns dry runs off. Decisions must still
// check what depends on other rows, such as unique keys and sums. If apply returns an error that committed data has
// caused, [Options.Policy] decides. By default, the service stops. Correct apply and start the service again: it
// continues where it stopped.
//
// changes say which entities apply changes, with one [Changes] for each. If an entity is missing, decisions that
// depend on that entity could commit although they contradict each other, also if one comes long after the other.
// The function CheckLocks of package waltztest finds such mistakes, if the service is opened with MemoryMax: -1.
func On[T any](name string, apply func(ctx context.Context, tx Tx, value T) error, changes ...Change[T]) Event {
	return OnKind(waltz.NewKind[T](name), apply, changes...)
}

// OnKind is like [On], for a kind with another header or codec. Use it to read transactions of
// services that don't use this package.
func OnKind[T any](kind waltz.Kind[T], apply func(ctx context.Context, tx Tx, value T) error, changes ...Change[T]) Event {
	e := newEvent(kind)
	e.kind.Apply = func(ctx context.Context, tx model.View, c waltz.Committed, v any) error {
		return apply(ctx, Tx{viewOf(tx), c}, v.(T))
	}
	for _, c := range changes {
		if c.of != nil {
			e.kind.Subjects = append(e.kind.Subjects, c.of)
		}
	}
	if len(changes) > 0 {
		e.kind.Changes = func(v any) []model.Change {
			all := make([]model.Change, 0, len(changes))
			for _, c := range changes {
				all = c.each(v.(T), all)
			}
			return all
		}
	}
	return e
}

// Commits lists the kinds that the service commits, so that Waltz need not guess which services of a log write a kind.
// Any other kind then fails in [Decision.Put], as the result of an [Effect], and in [Commit]. [Sandbox.Given] still takes it.
// Several lists add up, and an empty list says that the service only reads. Waltz's own records need no entry.
//
// Between two services with lists, Waltz refuses a conflict that it would otherwise tolerate with a warning.
func Commits(kinds ...string) Event {
	return Event{kind: model.Declaration{Commits: append([]string{}, kinds...)}}
}

// Ignore says that the service skips a kind of transaction on purpose. Ignore is needed for a kind that the service
// itself has appended or applied, and for a kind with which another service changes a table that both services have,
// but no shared column, unless that service declares it with [Event.OwnColumnsOnly].
// All other undeclared kinds are skipped anyway, unless they take locks: those become dead letters.
// Ignore also takes the name of a reaction that the service has dropped.
//
// A prefix, as in "support.*", covers the kinds with locks whose declared names begin so. It does not cover a kind that
// the service has applied, or with which another service changes the same tables or entities.
func Ignore(kind string) Event {
	return Event{kind: model.Declaration{Header: txn.HeaderOf(kind), Ignored: true, IgnoredAs: kind}}
}

// IgnoreHeader is like [Ignore], for a kind whose header does not come from its name.
func IgnoreHeader(h waltz.Header) Event {
	return Event{kind: model.Declaration{Header: h, Ignored: true}}
}

// Ignoring returns a kind that leaves something out on purpose: fields that its transactions have and its type
// lacks, or tables and entities that it has changed before. A field has its name in the JSON, such as Note or
// Lines.Discount. "*" stands for all.
//
// For a subscription, Ignoring has the names of the kinds that it no longer gets.
func (e Event) Ignoring(names ...string) Event {
	e.kind.Ignoring = slices.Concat(e.kind.Ignoring, names)
	return e
}

// OwnFields returns a kind with fields that only this service needs, so that it can write them although other services
// lack them. A field has its name in the JSON, such as Note or Lines.Discount. A transaction is refused with
// [ErrIncompatible] if such a field decides a column that is shared with a service which lacks the field.
func (e Event) OwnFields(names ...string) Event {
	e.kind.OwnFields = slices.Concat(e.kind.OwnFields, names)
	return e
}

// OwnColumnsOnly returns a kind that other services skip without declaring it, although it changes a shared table.
// In a table with [Table.OwnColumns], it may change only those columns. Otherwise [Decision.Put] fails, as it does
// if the transaction adds or deletes a row. The kind's other tables follow the usual rules.
func (e Event) OwnColumnsOnly() Event {
	e.kind.OwnColumnsOnly = true
	return e
}

// OptionalFields returns a kind whose functions and reactions are right even if a transaction lacks some fields.
// The kind's writers may then stop filling those fields, while this service keeps them for old transactions.
// A field has its name in the JSON, such as Note or Lines.Discount.
func (e Event) OptionalFields(names ...string) Event {
	e.kind.OptionalFields = slices.Concat(e.kind.OptionalFields, names)
	return e
}

// FromNowOn returns a kind that does not need the transactions which the tables have passed already. Without it,
// Open refuses a kind, a field or a table that comes too late. A rebuild applies the past all the same.
//
// A service with several databases can't add anything in this way, because each would begin at another transaction.
//
// For a new reaction, FromNowOn says that it does not continue a reaction with the same causes that [Ignore] drops.
// Without it, Open refuses the pair as a renamed reaction.
func (e Event) FromNowOn() Event {
	e.kind.FromNowOn = true
	return e
}

// AcceptUnlocked returns a kind whose transactions are applied even if they have not taken the locks of the rows
// that they change. Use it for imported history. A decision can miss such a transaction if both happen
// at the same moment. For tables that follow another service, use [Follow].
func (e Event) AcceptUnlocked() Event {
	e.kind.Unlocked = true
	return e
}
