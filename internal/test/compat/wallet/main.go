// Command wallet is a program on app.Main that forwards its requests. Several services can run it on one
// log, and then share their accounts. As in the hall, variables stand for edits of its source:
//
//	WALLET_SERVICE=cards    Options.Name
//	WALLET_REFUNDS=true     it declares another kind that changes accounts
//	WALLET_USERS=true       it has users with personal data instead of accounts
package main

import (
	"cmp"
	"os"
	"time"

	"github.com/waltz-log/waltz/app"
	"github.com/waltz-log/waltz/applier/service"
)

// builtWith is the name of the release. The linker sets it.
var builtWith string

func main() {
	o := service.Options{
		Name:            cmp.Or(os.Getenv("WALLET_SERVICE"), "wallet"),
		RequestMax:      time.Minute,
		ForwardRequests: true,
	}

	if os.Getenv("WALLET_USERS") != "" {
		app.Main(o, userRoutes, userEvents()...)
	} else {
		app.Main(o, accountRoutes, accountEvents(os.Getenv("WALLET_REFUNDS") != "")...)
	}
}
