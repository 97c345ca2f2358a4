// Command seats is a service that counts the bookings of each seat, and allows one. Its arguments are
// a log, a database and host:port. It compiles with every release that has applier/service.
package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/waltz"
)

type booking struct{ Seat string }

func main() {
	if err := run(os.Args[1], os.Args[2], os.Args[3]); err != nil {
		fmt.Fprintln(os.Stderr, "seats:", err)
		os.Exit(1)
	}
}

func run(log, db, listen string) error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	// Without a key and without IF NOT EXISTS, it shows if a booking or this statement is applied twice.
	o := service.Options{Name: "seats", Log: log, Schemes: []waltz.Scheme{embedded.Scheme}, Tables: []string{`CREATE TABLE bookings (seat VARCHAR(20))`}}
	parameter := "$1"
	switch scheme, _, _ := strings.Cut(db, ":"); scheme {
	case "postgres":
		o.Database = postgres.At(db)
	case "mysql":
		o.Database, parameter = mysql.At(db), "?"
	default:
		o.Database = sqlite.At(db)
	}
	seats := service.NewEntity("seat", func(ctx context.Context, view service.View, seat string) (n int, err error) {
		err = view.QueryRow(ctx, `SELECT count(*) FROM bookings WHERE seat = `+parameter, seat).Scan(&n)
		return n, err
	})
	s, err := service.Open(ctx, o, service.On("booked", func(ctx context.Context, tx service.Tx, b booking) error {
		return tx.Exec(ctx, `INSERT INTO bookings VALUES (`+parameter+`)`, b.Seat)
	}, service.Changes(seats, func(b booking) string { return b.Seat })))
	if err != nil {
		return err
	}
	http.Handle("POST /bookings", service.Handle(s, func(d *service.Decision, b booking) error {
		n, err := seats.Read(d, b.Seat)
		if err != nil {
			return err
		}
		if n > 0 {
			return service.Decline(errors.New("this seat is taken"))
		}
		return d.Put(b)
	}))
	http.HandleFunc("GET /seats/{seat}", func(w http.ResponseWriter, r *http.Request) {
		n, err := seats.Get(r.Context(), s, r.PathValue("seat"))
		s.Answer(w, n, err)
	})
	http.HandleFunc("GET /readyz", s.Ready)
	return s.Serve(ctx, listen, nil)
}
