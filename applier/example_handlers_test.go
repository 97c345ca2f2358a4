package applier_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// One event changes two keys of a value. The context names no lock: it reads the payer, and Waltz locks both accounts.
func ExampleValue() {
	type Transfer struct{ From, To, Cents int64 }
	transferred := waltz.NewKind[Transfer]("transferred")
	balances := sqlite.NewValue[int64, int64]("accounts", "cents")
	move := func(c *applier.Changes[int64, int64], t Transfer) {
		c.Update(t.From, func(old int64) int64 { return old - t.Cents })
		c.Update(t.To, func(old int64) int64 { return old + t.Cents })
	}
	p := startProgram("CREATE TABLE accounts (account INTEGER PRIMARY KEY, cents INTEGER)",
		applier.Options{Name: "bank"}, balances.On(transferred, move))
	defer p.stop()
	runner, err := txcontext.NewRunner(p.client, p.view, txcontext.Options{})
	exitOn(err)
	defer runner.Close()

	const overdraft = 100
	transfer := Transfer{From: 1, To: 2, Cents: 60}
	decide := func(ctx context.Context, _ sqlite.Snapshot, b *txcontext.Builder) error {
		balance, err := balances.Get(ctx, transfer.From)
		if err != nil {
			return err
		}
		if balance+overdraft < transfer.Cents {
			return txcontext.Decline(errors.New("not enough money"))
		}
		return transferred.Put(b, transfer)
	}
	for range 2 {
		_, err := runner.Run(context.Background(), txcontext.Work[sqlite.Snapshot]{Execute: decide}, txcontext.WaitApplied())
		fmt.Println(txcontext.OutcomeOf(err))
	}
	fmt.Println(p.query("SELECT group_concat(cents, ' and ' ORDER BY account) FROM accounts"))
	// Output:
	// committed
	// declined
	// -60 and 60
}

// A later request, perhaps at another instance, brings the ID of its caller's write. It waits until the tables have that
// transaction, and then reads a snapshot of them.
func ExampleApplier_Snapshot() {
	p := startProgram(createStock, applier.Options{Name: "stock"}, applier.On(received, receive))
	defer p.stop()
	ctx := context.Background()

	var tx waltz.Transaction
	exitOn(received.Put(&tx, Delivery{Item: 17, Quantity: 5}))
	id, err := p.client.Append(ctx, 0, tx)
	exitOn(err)

	exitOn(p.view.WaitFor(ctx, 0, id))
	var quantity int64
	exitOn(p.view.Snapshot(ctx, 0, "", func(ctx context.Context, view sqlite.Snapshot, _ txcontext.State) error {
		return view.QueryRowContext(ctx, "SELECT quantity FROM stock WHERE item = 17").Scan(&quantity)
	}))
	fmt.Println(quantity)
	// Output: 5
}

// A batch handler gets consecutive events of one kind, and writes their total with one statement.
func ExampleOnBatch() {
	total := func(ctx context.Context, tx sqlite.Tx, records []waltz.Record[Delivery]) error {
		var pieces int64
		for _, r := range records {
			pieces += r.Value.Quantity
		}
		const add = "INSERT INTO totals VALUES ('received', ?) ON CONFLICT DO UPDATE SET pieces = pieces + excluded.pieces"
		_, err := tx.ExecContext(ctx, add, pieces)
		return err
	}
	p := startProgram("CREATE TABLE totals (name TEXT PRIMARY KEY, pieces INTEGER)",
		applier.Options{Name: "totals"}, applier.OnBatch(received, total))
	defer p.stop()

	p.apply(received, Delivery{Item: 17, Quantity: 5})
	p.apply(received, Delivery{Item: 18, Quantity: 3})
	fmt.Println(p.query("SELECT pieces FROM totals"))
	// Output: 8
}

// Another program commits deliveries with a field that this one does not need. Without Ignoring, the view would wait for
// a release that knows the field.
func ExampleHandler_Ignoring() {
	p := startProgram(createStock, applier.Options{Name: "stock"}, applier.On(received, receive).Ignoring("Note"))
	defer p.stop()

	type NotedDelivery struct {
		Delivery
		Note string
	}
	p.apply(waltz.NewKind[NotedDelivery]("received"), NotedDelivery{Delivery{Item: 17, Quantity: 5}, "by the back door"})
	fmt.Println(p.query("SELECT quantity FROM stock"))
	// Output: 5
}

// Another team shares the log. Without Ignore, the view would wait at that team's first event with a lock.
func ExampleOptions_ignore() {
	p := startProgram(createStock, applier.Options{Name: "stock", Ignore: []string{"support.opened"}}, applier.On(received, receive))
	defer p.stop()

	const ticketLock waltz.LockName = "ticket"
	p.apply(waltz.NewKind[string]("support.opened"), "The printer jams", ticketLock.ID(1).Append())
	p.apply(received, Delivery{Item: 17, Quantity: 5})
	fmt.Println(p.query("SELECT quantity FROM stock"))
	// Output: 5
}

// A new encoding needs a new kind. The old kind keeps its handler, because its events stay in the log.
func Example_codec() {
	receivedAsText := waltz.NewKind[Delivery]("received.text")
	receivedAsText.Codec = textCodec{}
	p := startProgram(createStock, applier.Options{Name: "stock"}, applier.On(received, receive), applier.On(receivedAsText, receive))
	defer p.stop()

	p.apply(received, Delivery{Item: 17, Quantity: 5})
	p.apply(receivedAsText, Delivery{Item: 17, Quantity: 3})
	fmt.Println(p.query("SELECT quantity FROM stock"))
	// Output: 8
}

// textCodec writes a delivery as a line with two numbers.
type textCodec struct{}

func (textCodec) Encode(d Delivery) ([]byte, error) {
	return fmt.Appendln(nil, d.Item, d.Quantity), nil
}

// Decode refuses a line with further numbers, so the view waits for a release that can read them.
func (textCodec) Decode(data []byte, d *Delivery) error {
	if _, err := fmt.Sscanln(string(data), &d.Item, &d.Quantity); err != nil {
		return fmt.Errorf("%w: %w", applier.ErrOutdated, err)
	}
	return nil
}

const createStock = "CREATE TABLE stock (item INTEGER PRIMARY KEY, quantity INTEGER NOT NULL)"

// program has what the package's example sets up.
type program struct {
	dir    string
	db     *sql.DB
	client *waltz.Client
	view   *sqlite.View
}

// startProgram creates a log and some tables in a temporary folder, and applies the log with the handlers.
func startProgram(tables string, o applier.Options, handlers ...sqlite.Handler) *program {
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
	view, err := sqlite.Open(ctx, client, file, o, handlers...)
	exitOn(err)
	go view.Run(ctx) // until Close
	return &program{dir, db, client, view}
}

// apply commits an event without a decision, and waits until the view has passed it.
func (p *program) apply[T any](kind waltz.Kind[T], event T, locks ...waltz.Lock) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	tx := waltz.Transaction{Locks: locks}
	exitOn(kind.Put(&tx, event))
	id, err := p.client.Append(ctx, 0, tx)
	exitOn(err)
	exitOn(p.view.WaitFor(ctx, 0, id))
}

// query returns the one value that a query gives.
func (p *program) query(text string) (value string) {
	exitOn(p.db.QueryRow(text).Scan(&value))
	return value
}

func (p *program) stop() {
	exitOn(errors.Join(p.view.Close(), p.client.Close(), p.db.Close(), os.RemoveAll(p.dir)))
}
