// Package service builds an event-sourced service on a Waltz log. You declare tables, events and
// decisions with this package, and run them with package [app]. To write your own SQL and locks,
// see package [txcontext]. For reports that need no Go code, see package [sinks]. This program
// sells theatre seats, and never sells a seat twice, however many instances run:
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
// Run it with "go run . dev", and continue with the [tutorial]. You write three things:
//
//   - The tables, as Go structs. Waltz creates them in your database. See [NewTable].
//   - The kinds of events, as Go types, each with a function that says how the event changes
//     rows. See [Apply].
//   - The decisions: functions that read rows, and then commit an event or decline. Serve them
//     with [Handle]. Use [Route] if the caller needs data in the answer, and [Command] for callers
//     without HTTP. A [Sandbox] tests them.
//
// Waltz notes which rows a decision reads and which rows its event changes. If another event has
// changed one of those rows in the meantime, the log rejects the new event, and Waltz runs the
// decision again. You don't choose any locks.
//
// # Indexes, reactions and deploys
//
// To find rows by something other than their key, declare an index: see [NewUnique] and [NewGroup].
// [NewReport] keeps the result of a SELECT over the tables up to date, and [Follow] applies another
// service's events to your tables.
//
// A decision changes nothing outside of the log. What must happen after a commit is a reaction: see
// [Effect] for calls to the outside, and [Then] for delays and steps across partitions. [At], [Every]
// and [ForEach] decide at a time in a column, on a schedule, and for each row of a group.
//
// For tables with your own SQL, declare what decisions read with [NewEntity], and the kinds with
// [On]. One service can have both sorts of tables.
//
// [Open] refuses a program that is incompatible with the tables, and an instance stops before an event
// that it does not fully understand. [Options.Version] builds new tables from the log, in a
// separate schema, database or file. [Options.Fence] and [Before] correct a function safely.
// [Deploys] lists the changes.
//
// # Names that look alike
//
//   - [Decision.Put] chooses the event that a decision appends to the log. [Table.Put]
//     inserts or replaces a row while an event is applied.
//   - [Table.Index] adds an SQL index, for your queries. Decisions read those of [NewUnique] and [NewGroup].
//   - [NewTable] declares a table that Waltz creates and writes. [Open] learns of it through
//     [Apply]. [Options.Tables] has the CREATE TABLE statements for your own SQL, and stays empty
//     otherwise.
//   - An [Event] is a declaration that you pass to [Open]: a kind of event, or a reaction.
//     The event itself is a value of your own type. The log's entry that carries an event is a
//     transaction, and this package's comments often use that word for both.
//   - A [View] reads the tables as they are at one moment. In other packages, a View is a
//     projection that follows the log, or a handle for one. Neither is an SQL view.
//
// # Transaction contexts
//
// This package is built on packages [waltz], [applier] and [txcontext]. A service that needs more
// control can use them directly, and both sorts of services can share a log. [Choosing] compares
// them.
//
// [tutorial]: https://github.com/waltz-log/waltz/blob/main/docs/tutorial.md
// [Deploys]: https://github.com/waltz-log/waltz/blob/main/docs/services/deploys.md
// [Choosing]: https://github.com/waltz-log/waltz/blob/main/docs/services/choosing.md
// [app]: https://pkg.go.dev/github.com/waltz-log/waltz/app
// [sinks]: https://pkg.go.dev/github.com/waltz-log/waltz/sinks
// [waltz]: https://pkg.go.dev/github.com/waltz-log/waltz/waltz
// [applier]: https://pkg.go.dev/github.com/waltz-log/waltz/applier
// [txcontext]: https://pkg.go.dev/github.com/waltz-log/waltz/txcontext
package service
