package txcontext_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"
	"uuid"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// A context declines with a reason, which the caller finds in the error. Get takes the account's lock.
func ExampleDecline() {
	p := startProgram(createAccounts, balances.On(paid, addPayment))
	defer p.stop()

	errNoMoney := errors.New("not enough money")
	_, err := p.runner.Run(context.Background(), txcontext.Work[sqlite.Snapshot]{
		Execute: func(ctx context.Context, _ sqlite.Snapshot, b *txcontext.Builder) error {
			balance, err := balances.Get(ctx, 7)
			if err != nil {
				return err
			}
			if balance < 50 {
				return txcontext.Decline(errNoMoney)
			}
			return paid.Put(b, Payment{Account: 7, Cents: -50})
		},
	})
	fmt.Println(txcontext.OutcomeOf(err), errors.Is(err, errNoMoney))
	// Output: declined true
}

// A request that is sent again commits once. Another request with the same key is refused.
func ExampleWork_idempotencyKey() {
	p := startProgram(createAccounts, balances.On(paid, addPayment))
	defer p.stop()

	for _, cents := range []int64{50, 50, 99} {
		payment := Payment{Account: 7, Cents: cents}
		result, err := p.runner.Run(context.Background(), txcontext.Work[sqlite.Snapshot]{
			Key: "payment-4711", Request: payment, Execute: payment.put,
		})
		if errors.Is(err, txcontext.ErrKeyReused) {
			fmt.Println("the key belongs to another request")
			continue
		}
		exitOn(err)
		fmt.Println("transaction", result.ID, "already done:", result.AlreadyDone)
	}
	// Output:
	// transaction 0 already done: false
	// transaction 0 already done: true
	// the key belongs to another request
}

// A new row gets its ID in the event. The answer is built from the committed event, so a retry gets the same ID.
func ExampleBuilder_NewID() {
	type Ticket struct {
		ID      uuid.UUID
		Subject string
	}
	opened := waltz.NewKind[Ticket]("opened")
	insert := func(ctx context.Context, tx sqlite.Tx, r waltz.Record[Ticket]) error {
		_, err := tx.ExecContext(ctx, "INSERT INTO tickets VALUES (?, ?)", r.Value.ID.String(), r.Value.Subject)
		return err
	}
	p := startProgram("CREATE TABLE tickets (id TEXT PRIMARY KEY, subject TEXT)", applier.On(opened, insert))
	defer p.stop()

	open := func(key, subject string) uuid.UUID {
		result, err := p.runner.Run(context.Background(), txcontext.Work[sqlite.Snapshot]{
			Key: key, Request: subject,
			Execute: func(_ context.Context, _ sqlite.Snapshot, b *txcontext.Builder) error {
				return opened.Put(b, Ticket{ID: b.NewID(), Subject: subject})
			},
		})
		exitOn(err)
		event, err := opened.Decode(*result.Event)
		exitOn(err)
		return event.Value.ID
	}
	first := open("a", "The printer jams")
	fmt.Println("a retry has the same ID:", open("a", "The printer jams") == first)
	fmt.Println("another request has it:", open("b", "The printer jams") == first)
	// Output:
	// a retry has the same ID: true
	// another request has it: false
}

// With WaitApplied, any connection to the database sees the write as soon as Run has returned.
func ExampleWaitApplied() {
	p := startProgram(createAccounts, balances.On(paid, addPayment))
	defer p.stop()

	payment := Payment{Account: 7, Cents: 50}
	_, err := p.runner.Run(context.Background(), txcontext.Work[sqlite.Snapshot]{Execute: payment.put}, txcontext.WaitApplied())
	exitOn(err)

	var cents int64
	exitOn(p.db.QueryRow("SELECT cents FROM accounts WHERE account = 7").Scan(&cents))
	fmt.Println(cents)
	// Output: 50
}

// A query needs a lock, unless its result may be stale, like that of this price list.
func ExampleUnguarded() {
	const createPrices = "CREATE TABLE prices (item TEXT, cents INTEGER); INSERT INTO prices VALUES ('tea', 250);"
	p := startProgram(createAccounts+createPrices, balances.On(paid, addPayment))
	defer p.stop()

	_, err := p.runner.Run(context.Background(), txcontext.Work[sqlite.Snapshot]{
		Execute: func(ctx context.Context, view sqlite.Snapshot, b *txcontext.Builder) error {
			var price int64
			row := view.QueryRowContext(txcontext.Unguarded(ctx), "SELECT cents FROM prices WHERE item = 'tea'")
			if err := row.Scan(&price); err != nil {
				return err
			}
			return paid.Put(b, Payment{Account: 7, Cents: -price})
		},
	})
	fmt.Println(txcontext.OutcomeOf(err))
	// Output: committed
}

// Hooks feed your metrics. A program would observe the duration in a histogram, with the outcome as its label.
func ExampleHooks() {
	p := startProgram(createAccounts, balances.On(paid, addPayment))
	defer p.stop()

	runner, err := txcontext.NewRunner(p.client, p.view, txcontext.Options{Hooks: txcontext.Hooks{
		Ended: func(r txcontext.Result, _ time.Duration, err error) {
			fmt.Println("outcome:", txcontext.OutcomeOf(err), "attempts:", r.Attempts)
		},
	}})
	exitOn(err)
	defer runner.Close()

	payment := Payment{Account: 7, Cents: 50}
	_, err = runner.Run(context.Background(), txcontext.Work[sqlite.Snapshot]{Execute: payment.put})
	exitOn(err)
	// Output: outcome: committed attempts: 1
}

// Payment adds cents to an account. They are negative for a withdrawal.
type Payment struct{ Account, Cents int64 }

var paid = waltz.NewKind[Payment]("paid")

const createAccounts = "CREATE TABLE accounts (account INTEGER PRIMARY KEY, cents INTEGER);"

var balances = sqlite.NewValue[int64, int64]("accounts", "cents")

func addPayment(c *applier.Changes[int64, int64], p Payment) {
	c.Update(p.Account, func(old int64) int64 { return old + p.Cents })
}

// put is a transaction context that reads nothing.
func (p Payment) put(_ context.Context, _ sqlite.Snapshot, b *txcontext.Builder) error {
	return paid.Put(b, p)
}

// program has what the package's example sets up.
type program struct {
	dir    string
	db     *sql.DB
	client *waltz.Client
	view   *sqlite.View
	runner *txcontext.Runner[sqlite.Snapshot]
}

// startProgram creates a log and some tables in a temporary folder, and applies the log with the handlers.
func startProgram(tables string, handlers ...sqlite.Handler) *program {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "example")
	exitOn(err)
	client, err := waltz.Dial(ctx, "file://"+dir+"/log", waltz.Options{Schemes: []waltz.Scheme{embedded.Scheme}})
	exitOn(err)

	file := filepath.Join(dir, "view.db")
	db, err := sqlite.OpenDB(file)
	exitOn(err)
	_, err = db.ExecContext(ctx, tables)
	exitOn(err)
	view, err := sqlite.Open(ctx, client, file, applier.Options{Name: "example"}, handlers...)
	exitOn(err)
	go view.Run(ctx) // until Close

	runner, err := txcontext.NewRunner(client, view, txcontext.Options{})
	exitOn(err)
	return &program{dir, db, client, view, runner}
}

func (p *program) stop() {
	exitOn(errors.Join(p.runner.Close(), p.view.Close(), p.client.Close(), p.db.Close(), os.RemoveAll(p.dir)))
}
