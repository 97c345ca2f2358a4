package txcontext_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"path/filepath"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// Claim gives a user name to a user.
type Claim struct {
	Name string
	User int64
}

var claimed = waltz.NewKind[Claim]("claimed")

const nameLock waltz.LockName = "name"

// decide is the transaction context. It reads the table, and locks the name that it depends on.
func (c Claim) decide(ctx context.Context, view sqlite.Snapshot, b *txcontext.Builder) error {
	var taken bool
	row := view.QueryRowContext(ctx, "SELECT EXISTS (SELECT 1 FROM names WHERE name = ?)", c.Name)
	if err := row.Scan(&taken); err != nil {
		return err
	}
	if taken {
		return txcontext.Decline(errors.New("the name is taken"))
	}
	b.Write(nameLock.Text(c.Name))
	return claimed.Put(b, c)
}

// insertName is the handler, which the applier calls for each committed claim.
func insertName(ctx context.Context, tx sqlite.Tx, r waltz.Record[Claim]) error {
	_, err := tx.ExecContext(ctx, "INSERT INTO names VALUES (?, ?)", r.Value.Name, r.Value.User)
	return err
}

// A runner decides on the table that an applier keeps up to date. Two users claim one name. The second
// user is declined, even if the table does not show the first claim yet.
func Example() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "names")
	exitOn(err)
	defer os.RemoveAll(dir)

	file := filepath.Join(dir, "names.db")
	db, err := sqlite.OpenDB(file)
	exitOn(err)
	defer db.Close()
	_, err = db.ExecContext(ctx, "CREATE TABLE names (name TEXT PRIMARY KEY, user_id INTEGER NOT NULL)")
	exitOn(err)

	client, err := waltz.Dial(ctx, "file://"+dir+"/log", waltz.Options{Schemes: []waltz.Scheme{embedded.Scheme}})
	exitOn(err)
	defer client.Close()

	view, err := sqlite.Open(ctx, client, file, applier.Options{Name: "names"}, applier.On(claimed, insertName))
	exitOn(err)
	defer view.Close()
	go view.Run(ctx) // until Close

	runner, err := txcontext.NewRunner(client, view, txcontext.Options{})
	exitOn(err)
	defer runner.Close()

	// The first user sends the request twice. Its idempotency key makes the repetition harmless.
	for _, user := range []int64{1, 2, 1} {
		claim := Claim{Name: "gopher", User: user}
		key := fmt.Sprintf("claim:%d", user)
		result, err := runner.Run(ctx, txcontext.Work[sqlite.Snapshot]{Key: key, Request: claim, Execute: claim.decide})
		fmt.Printf("user %d: %s, already done: %t\n", user, txcontext.OutcomeOf(err), result.AlreadyDone)
	}
	// Output:
	// user 1: committed, already done: false
	// user 2: declined, already done: false
	// user 1: committed, already done: true
}

func exitOn(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
