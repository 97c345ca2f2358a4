//go:build regions

package regions

import (
	"fmt"
	"strconv"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/sqldb"
)

// view is a database that must agree with the books.
type view struct {
	name, address string
	transfers     string // selects the name of each transfer, and how often it was booked
	balances      string // selects each customer's account, and its balance
}

// faults are the differences between a view and the books.
type faults struct{ lost, doubled, unknown, wrongBalances int }

// audit compares views with the books, and prints the result. All loads must have stopped.
func (b *books) audit(views ...view) {
	transfers := b.all()
	repeated := b.acknowledged(func(t transfer) bool { return t.failures > 0 })
	say("Auditing %d acknowledged transfers. The callers had to repeat %d of them.", len(transfers), len(repeated))

	const row = "        %-20s %9v %5v %8v %8v %15v\n"
	fmt.Printf("\n"+row, "", "transfers", "lost", "doubled", "unknown", "wrong balances")
	for _, v := range views {
		var booked map[string]int
		var found faults

		// A view may still be catching up.
		err := eventually(b.t, v.name, func() (err error) {
			if booked, err = numbers(v.address, v.transfers); err != nil {
				return err
			}
			balances, err := numbers(v.address, v.balances)
			if err != nil {
				return err
			}
			found = compare(transfers, booked, balances)
			return unless(found == faults{}, "it differs from the callers' books: %+v", found)
		})

		fmt.Printf(row, v.name, len(booked), found.lost, found.doubled, found.unknown, found.wrongBalances)
		require.NoError(b.t, err, v.name)
	}
	fmt.Println()
}

func compare(transfers []transfer, booked, balances map[string]int) faults {
	found := faults{unknown: len(booked)}
	moved := map[int]int{}
	for _, t := range transfers {
		moved[t.payer] -= t.amount
		moved[t.payee] += t.amount
		if booked[t.name] == 0 {
			found.lost++
			continue
		}
		found.unknown--
		found.doubled += booked[t.name] - 1
	}

	for account := 1; account <= accounts; account++ {
		if balances[strconv.Itoa(account)] != deposit+moved[account] {
			found.wrongBalances++
		}
	}
	return found
}

// numbers runs a query whose rows have a name and a number.
func numbers(address, query string) (map[string]int, error) {
	db, err := sqldb.Open(address)
	if err != nil {
		return nil, err
	}
	defer db.Close()

	rows, err := db.QueryContext(session, query)
	if err != nil {
		return nil, err
	}
	defer rows.Close()

	found := map[string]int{}
	for rows.Next() {
		var name string
		var n int
		if err := rows.Scan(&name, &n); err != nil {
			return nil, err
		}
		found[name] = n
	}
	return found, rows.Err()
}

func TestTheAuditFindsEachKindOfFault(t *testing.T) {
	transfers := []transfer{{name: "right", caller: caller{payer: 1}, payee: 2, amount: 5}, {name: "lost"}, {name: "doubled"}}
	booked := map[string]int{"right": 1, "doubled": 2, "unknown": 1}
	balances := map[string]int{"1": deposit - 5, "2": deposit + 5, "3": deposit + 1}

	found := compare(transfers, booked, balances)

	assert.Equal(t, faults{lost: 1, doubled: 1, unknown: 1, wrongBalances: accounts - 2}, found)
}
