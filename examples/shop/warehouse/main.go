// Command warehouse takes in deliveries, and moves goods to other warehouses. Its table is in MariaDB
// or MySQL.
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

	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/examples/shop/stock"
)

// item also says where the pieces have gone.
type item struct{ Left, Delivered, Ordered, Moved int64 }

var items = stock.Items[item]()

func delivered(i *item, pieces int64) { i.Left += pieces; i.Delivered += pieces }
func ordered(i *item, pieces int64)   { i.Left -= pieces; i.Ordered += pieces }
func moved(i *item, pieces int64)     { i.Left -= pieces; i.Moved += pieces }

var events = append(stock.Events(items, delivered, ordered, moved),
	service.Apply("reserved", func(w *service.Writes, r stock.Reserved) {
		items.Update(w, r.Item, func(i *item) { ordered(i, r.Pieces) })
	}, items),
	service.Apply("released", func(w *service.Writes, r stock.Released) {
		items.Update(w, r.Item, func(i *item) { ordered(i, -r.Pieces) })
	}, items),
)

// deliver takes in pieces.
func deliver(d *service.Decision, in stock.Delivered) error {
	if in.Item < 1 || in.Pieces < 1 || in.Pieces > 1_000_000 {
		return service.Invalid(errors.New("deliver 1 to 1000000 pieces of an item"))
	}
	return d.Put(in)
}

// move gives pieces to another warehouse if they are not sold yet.
func move(d *service.Decision, m stock.Moved) error {
	if m.Pieces < 1 {
		return service.Invalid(errors.New("move at least one piece"))
	}
	i, _, err := items.Find(d, m.Item) // without a row, nothing is left
	if err != nil {
		return err
	}
	if i.Left < m.Pieces {
		return service.Decline(errors.New("not enough pieces are left"))
	}
	return d.Put(m)
}

func main() {
	address := flag.String("log", "waltz://127.0.0.1:7171", "the log that the services share")
	db := flag.String("db", "", "this service's own MariaDB or MySQL database")
	listen := flag.String("listen", "127.0.0.1:8081", "address for HTTP requests")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	s, err := service.Open(ctx, service.Options{Name: "warehouse", Edition: 2, Log: *address, Database: mysql.At(*db)}, events...)
	if err != nil {
		log.Fatal(err)
	}
	http.Handle("POST /deliveries", service.Handle(s, deliver))
	http.Handle("POST /moves", service.Handle(s, move))
	http.HandleFunc("GET /items/{item}", func(w http.ResponseWriter, r *http.Request) {
		number, _ := strconv.ParseInt(r.PathValue("item"), 10, 64) // there is no item 0
		i, err := items.Get(r.Context(), s, number)
		s.Answer(w, i, err)
	})
	if err := s.Serve(ctx, *listen, nil); err != nil {
		log.Fatal(err)
	}
}
