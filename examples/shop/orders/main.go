// Command orders sells what is in the warehouse. It reserves pieces, charges for them, and releases those that are not paid in time.
package main

import (
	"context"
	"flag"
	"log"
	"net/http"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/sqlite"
)

func main() {
	address := flag.String("log", "waltz://127.0.0.1:7171", "the log that the services share")
	db := flag.String("db", "", "this service's own database: postgres://..., mysql://... or sqlite://...")
	listen := flag.String("listen", "127.0.0.1:8080", "address for HTTP requests")
	payments := flag.String("provider", "http://127.0.0.1:8082", "the payment provider")
	hold := flag.Duration("hold", 15*time.Minute, "how long an order may stay unpaid")
	lease := flag.Duration("lease", 5*time.Second, "time until another instance does the work of a dead one")
	held := flag.Bool("hold-reactions", false, "run no effects and timers, such as after a restore of the log")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	s, err := service.Open(ctx, service.Options{
		Name: "orders", Edition: 2, Log: *address, Database: database(*db),
		ReactionLease: *lease, HoldReactions: *held,
	}, events(provider(*payments), *hold)...)
	if err != nil {
		log.Fatal(err)
	}
	http.Handle("POST /orders", service.Handle(s, reserve))
	http.HandleFunc("GET /items/{item}", func(w http.ResponseWriter, r *http.Request) {
		i, err := items.Get(r.Context(), s, number(r, "item"))
		s.Answer(w, i, err)
	})
	http.HandleFunc("GET /items/{item}/orders/{order}", func(w http.ResponseWriter, r *http.Request) {
		o, err := orders.Get(r.Context(), s, orderKey{number(r, "item"), number(r, "order")})
		s.Answer(w, o, err)
	})
	if err := s.Serve(ctx, *listen, nil); err != nil {
		log.Fatal(err)
	}
}

func number(r *http.Request, name string) int64 {
	n, _ := strconv.ParseInt(r.PathValue(name), 10, 64) // nothing has the number 0
	return n
}

func database(url string) service.Database {
	switch scheme, _, _ := strings.Cut(url, ":"); scheme {
	case "sqlite":
		return sqlite.At(url)
	case "mysql":
		return mysql.At(url)
	}
	return postgres.At(url)
}
