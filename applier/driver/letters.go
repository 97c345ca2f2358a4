package driver

import (
	"context"
	"iter"
	"time"

	"github.com/waltz-log/waltz/waltz"
)

// Letters lists, retries and discards dead letters. It needs no handlers, so the
// command line can use it. Every [Database] implements it. All methods may be called
// concurrently.
type Letters interface {
	// Rows returns the rows of one view, or of all if name is "", by name, version and
	// partition.
	Rows(ctx context.Context, name string) ([]Row, error)

	// List returns letters of one partition, in ascending order.
	List(ctx context.Context, r Ref, q LetterQuery) ([]Letter, error)

	// Ask asks the applier to retry the dead letters from first to last, both included.
	// It marks them, and returns how many are marked now. If there are any, it raises the
	// row's epoch in the same SQL transaction, so that the applier notices. It locks the
	// row before the letters, as every step does.
	Ask(ctx context.Context, r Ref, first, last waltz.ID, by string) (int, error)

	// Discard marks an open letter as discarded, and raises the row's epoch in the same
	// way. It returns false if there is no such letter.
	Discard(ctx context.Context, r Ref, id waltz.ID, reason, by string) (bool, error)

	// Cross stores an operator's consent to cross a hole as a letter with [CodeHole], and raises the row's epoch. The
	// letter replaces those for parts of the hole. If the mark is not below the hole, the error is [ErrLost].
	Cross(ctx context.Context, r Ref, h waltz.Hole, by string) error

	// Discards returns the discarded letters of all versions of a view, with their data, except those of Void.
	Discards(ctx context.Context, name string) ([]Letter, error)
	// DiscardAhead discards a transaction before the view has reached it, so that the applier skips it. It stores a
	// letter above the mark, and raises the epoch of its partition, if the view has begun. It changes nothing if the
	// letter is there already. If the mark has passed the transaction without such a letter, the error is [ErrLost].
	DiscardAhead(ctx context.Context, name string, version int, l Letter) error
	// ForgetDiscard deletes the discarded letter of a transaction that the log has lost. It keeps a letter
	// that has the same ID, but another header or other data.
	ForgetDiscard(ctx context.Context, r Ref, lost waltz.Committed) error

	// Void leaves a discarded letter for a void transaction, and raises the epoch, unless there is such a letter
	// already. An open letter becomes discarded, and an operator's discard gets the code of a void. If the mark has
	// passed the transaction without a letter, and handled is true, then the tables have applied it, and the letter
	// gets a code that says so. Void returns the code that it has stored, or "" if nothing has changed.
	Void(ctx context.Context, r Ref, l Letter, handled bool) (code string, _ error)
	// Repaired records that the tables no longer have a void transaction that they had applied. It returns
	// false if there is no such transaction.
	Repaired(ctx context.Context, r Ref, id waltz.ID, reason, by string) (bool, error)

	// Close closes all connections. It is called once, after all other calls.
	Close() error
}

// CodeHole is the Code of a letter that stands for a hole in the log. Its ID is the hole's last
// transaction, and its Data the [waltz.Hole] as JSON. It can't be retried or discarded.
const CodeHole = "hole"

// LetterQuery selects letters of a partition.
type LetterQuery struct {
	From      waltz.ID // the first transaction to look at; default 0: all
	Limit     int      // the largest number of letters to return, at least 1
	Data      bool     // return the data, too, and not only its length
	Discarded bool     // include letters that were discarded

	OnlyDiscarded bool // return those letters, and no others
}

// All returns all letters that a query selects. It reads q.Limit of them at a time with list, which is like
// [Letters.List]. An error comes last.
func (q LetterQuery) All(ctx context.Context, list func(context.Context, Ref, LetterQuery) ([]Letter, error), r Ref) iter.Seq2[Letter, error] {
	return func(yield func(Letter, error) bool) {
		for next := q; ; {
			page, err := list(ctx, r, next)
			if err != nil {
				yield(Letter{}, err)
				return
			}
			for _, l := range page {
				if !yield(l, nil) {
					return
				}
				next.From = l.ID + 1
			}
			if len(page) < q.Limit {
				return
			}
		}
	}
}

// LetterState is what happens to a letter next.
type LetterState string

// The states, as they are stored in the database. As long as a letter is in one of
// the first three, it is open, and the view is incomplete.
const (
	LetterDead      LetterState = "dead"      // it could not be applied, and waits for a decision
	LetterHeld      LetterState = "held"      // it waits behind another letter that changes the same keys
	LetterRetry     LetterState = "retry"     // an applier has been asked to try it again
	LetterDiscarded LetterState = "discarded" // it will never be applied
)

// Letter is a transaction that could not be applied and was dead-lettered, as it is stored in
// the database.
type Letter struct {
	waltz.Committed
	State     LetterState
	Kind      string
	ViewKeys  string    // the keys that it changes, encoded by the applier; "" if it has none
	Class     string    // class of the error; "" if the letter is held
	Code      string    // the database's error code
	Text      string    // the whole error, with values of rows
	Instance  string    // the instance that set it aside
	Attempts  int       // how often it could not be applied
	FailedAt  time.Time // by the database's clock
	Reason    string    // why it was discarded
	ChangedBy string    // who asked for a retry, or discarded it
}
