// Command feeder is a later release of the command mailer, with a subscription that prints each guest.
// It needs Waltz 0.7.0. Its arguments are a log, an SQLite database and host:port.
package main

import (
	"context"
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
	routes.HandleFunc("GET /readyz", s.Ready)
	return s.Serve(ctx, address, routes)
}

func printGuests(_ context.Context, batch []service.Message) error {
	for _, m := range batch {
		fmt.Fprintln(os.Stderr, "delivered", m.Event)
	}
	return nil
}
