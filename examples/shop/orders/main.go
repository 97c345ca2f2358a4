// Command orders sells what is in the warehouse. Its table is in PostgreSQL.
package main

import (
	"context"
	"errors"
	"flag"
	"log"
	"net/http"
	"os/signal"
	"strconv"
	"syscall"

	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/examples/shop/stock"
)

// item is all that this service needs to know: how many pieces it can still sell.
type item struct{ Left int64 }

var items = stock.Items[item]()

func add(i *item, pieces int64)  { i.Left += pieces }
func take(i *item, pieces int64) { i.Left -= pieces }

// order sells pieces of an item if there are enough.
func order(d *service.Decision, o stock.Ordered) error {
	if o.Pieces < 1 {
		return service.Invalid(errors.New("order at least one piece"))
	}
	i, _, err := items.Find(d, o.Item) // without a row, nothing is left
	if err != nil {
		return err
	}
	if i.Left < o.Pieces {
		return service.Decline(errors.New("not enough pieces are left"))
	}
	return d.Put(o)
}

func main() {
	address := flag.String("log", "waltz://127.0.0.1:7171", "the log that the services share")
	db := flag.String("db", "", "this service's own PostgreSQL database")
	listen := flag.String("listen", "127.0.0.1:8080", "address for HTTP requests")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	s, err := service.Open(ctx, service.Options{Name: "orders", Log: *address, Database: postgres.At(*db)},
		stock.Events(items, add, take, take)...)
	if err != nil {
		log.Fatal(err)
	}
	http.Handle("POST /orders", service.Handle(s, order))
	http.HandleFunc("GET /items/{item}", func(w http.ResponseWriter, r *http.Request) {
		number, _ := strconv.ParseInt(r.PathValue("item"), 10, 64) // there is no item 0
		i, err := items.Get(r.Context(), s, number)
		s.Answer(w, i, err)
	})
	if err := s.Serve(ctx, *listen, nil); err != nil {
		log.Fatal(err)
	}
}
