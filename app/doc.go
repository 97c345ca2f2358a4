// Package app turns a service into a whole production program. Declare the tables, events and decisions
// with package [applier/service], and call [Main]. This program sells theatre seats, and never sells a
// seat twice, however many instances run:
//
//	package main
//
//	import (
//		"errors"
//		"net/http"
//
//		"github.com/waltz-log/waltz/app"
//		"github.com/waltz-log/waltz/applier/service"
//	)
//
//	type Booking struct {
//		Seat     string `waltz:"key"`
//		Customer int64  // the log keeps this forever; for a name, use the erasable personal.Text
//	}
//
//	var seats = service.NewTable[string, Booking]("seats")
//
//	var booked = service.Apply("booked", func(w *service.Writes, b Booking) { seats.Insert(w, b.Seat, b) }, seats)
//
//	func book(d *service.Decision, b Booking) error {
//		if b.Seat == "" || b.Customer < 1 {
//			return service.Invalid(errors.New("want a seat and a customer"))
//		}
//		return d.Put(b) // Insert declines it if the seat has a row
//	}
//
//	func routes(s *service.Service, mux *http.ServeMux) {
//		mux.Handle("POST /bookings", service.Handle(s, book))
//		mux.HandleFunc("GET /seats/{seat}", func(w http.ResponseWriter, r *http.Request) {
//			b, err := seats.Get(r.Context(), s, r.PathValue("seat"))
//			s.Answer(w, b, err)
//		})
//	}
//
//	func main() {
//		app.Main(service.Options{Name: "seats", ForwardRequests: true}, routes, booked)
//	}
//
// The program takes its addresses from the environment, so it runs on every log and database without an edit:
//
//	./seats dev                                       # with a log and SQLite in ./seats-data
//	WALTZ_LOG=$PG WALTZ_DB=$PG ./seats                # in production, with PG=postgres://…
//	./seats plan                                      # what would this build do?
//	./seats verify                                    # do all rows equal a replay of the log?
//	./seats status                                    # is all well?
//	./seats history seats A1                          # how has this row got its value?
//	./seats migrate                                   # as the owner of the tables
//	./seats commit KIND JSON --dry-run                # correct rows with one event
//	./seats reaction pause --reaction charge          # like waltz reaction
//
// [MainWith] adds flags and commands of your own.
//
// The package links all databases, ZooKeeper, S3 and Prometheus. For a smaller program, call service.Open.
//
// [applier/service]: https://pkg.go.dev/github.com/waltz-log/waltz/applier/service
package app
