// Command feeder is a later release of the command mailer, with a subscription that prints each guest.
// It fails for a guest who has the name of its release of Waltz, which must be 0.7.0 or later. Its
// arguments are a log, an SQLite database and host:port.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/sqlite"
)

type invited struct{ Guest string }

// builtWith is the name of the release. The linker sets it.
var builtWith string

func main() {
	if err := run(os.Args[1], os.Args[2], os.Args[3]); err != nil {
		fmt.Fprintln(os.Stderr, "feeder:", err)
		os.Exit(1)
	}
}

func run(log, db, address string) error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()

	o := service.Options{Name: "mailer", Log: log, Database: sqlite.At(db), RequestMax: time.Minute, StableEffectKeys: true}
	s, err := service.Open(ctx, o,
		service.Apply("invited", func(*service.Writes, invited) {}),
		service.Ignore("mail"),
		service.Subscribe("feed", printGuests, invited{}).FromBeginning())
	if err != nil {
		return err
	}

	routes := http.NewServeMux()
	routes.Handle("POST /guests", service.Handle(s, func(d *service.Decision, i invited) error { return d.Put(i) }))
	routes.HandleFunc("GET /readyz", s.Ready)
	return s.Serve(ctx, address, routes)
}

func printGuests(_ context.Context, batch []service.Message) error {
	for _, m := range batch {
		message, err := json.Marshal(m)
		if err != nil {
			return err
		}
		if m.Event == (invited{builtWith}) {
			fmt.Fprintln(os.Stderr, "refused", m.Event, string(message))
			return errors.New("the guest is not welcome")
		}
		fmt.Fprintln(os.Stderr, "delivered", m.Event, string(message))
	}
	return nil
}
