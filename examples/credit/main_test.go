package main

import (
	"fmt"
	"os"

	"github.com/waltz-log/waltz/applier/sqlite"
)

// The limit holds in a race, after a restart, and after the loss of the database. The tests in docs
// also build the program as the README says, and run its sink.
func Example() {
	leave := enterEmptyFolder()
	defer leave()

	main()
	fmt.Println("after the race:", owed())

	main()
	fmt.Println("after a restart:", owed())

	exitOn(os.Remove("credit.db"))
	main()
	fmt.Println("after a rebuild:", owed())
	// Unordered output:
	// committed
	// committed
	// declined
	// after the race: 80
	// declined
	// declined
	// declined
	// after a restart: 80
	// declined
	// declined
	// declined
	// after a rebuild: 80
}

func enterEmptyFolder() (leave func()) {
	former, err := os.Getwd()
	exitOn(err)
	dir, err := os.MkdirTemp("", "credit")
	exitOn(err)
	exitOn(os.Chdir(dir))

	return func() {
		exitOn(os.Chdir(former))
		exitOn(os.RemoveAll(dir))
	}
}

func owed() (dollars int) {
	db, err := sqlite.OpenDB("credit.db")
	exitOn(err)
	defer db.Close()

	exitOn(db.QueryRow("SELECT dollars FROM debts WHERE card = 7").Scan(&dollars))
	return dollars
}
