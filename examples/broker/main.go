// Command broker keeps a catalog of products, and publishes its events to NATS JetStream in their order.
// The broker needs a stream for the subjects catalog.>, whose duplicate window is longer than any outage.
package main

import (
	"flag"
	"net/http"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/waltz-log/waltz/app"
	"github.com/waltz-log/waltz/applier/service"
)

type (
	Product struct{ Cents int64 }

	Priced struct {
		SKU   string
		Cents int64
	}
	Removed struct{ SKU string }
)

var (
	products = service.NewTable[string, Product]("products").PartitionBy(func(sku string) string { return sku })

	priced  = service.Apply("priced", func(w *service.Writes, p Priced) { products.Put(w, p.SKU, Product{p.Cents}) }, products)
	removed = service.Apply("removed", func(w *service.Writes, r Removed) { products.Delete(w, r.SKU) }, products)
)

func routes(s *service.Service, mux *http.ServeMux) {
	mux.Handle("POST /prices", service.Handle(s, func(d *service.Decision, p Priced) error { return d.Put(p) }))
	mux.Handle("POST /removals", service.Handle(s, func(d *service.Decision, r Removed) error { return d.Put(r) }))
}

func main() {
	o := service.Options{Name: "catalog"}
	address := flag.String("nats", nats.DefaultURL, "`address` of NATS")
	flag.IntVar(&o.Fence, "fence", 0, "the fence of this release")
	flag.DurationVar(&o.ReactionLease, "lease", 0, "`time` after which a crashed instance is replaced; 0 means 5s")

	app.MainWith(func() (app.Definition, error) {
		// The service must start and sell while the broker is down.
		connection, err := nats.Connect(*address, nats.RetryOnFailedConnect(true), nats.MaxReconnects(-1))
		if err != nil {
			return app.Definition{}, err
		}
		broker, err := jetstream.New(connection)

		publish := service.Subscribe("publish", publishTo(broker), Priced{}, Removed{}).FromBeginning()
		return app.Definition{Options: o, Routes: routes, Events: []service.Event{priced, removed, publish}}, err
	})
}
