package service_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/waltz"
)

// This service keeps its log in its own process, and its table in SQLite. The package example
// declares the table and the kind.
func ExampleOpen() {
	dir, err := os.MkdirTemp("", "theatre")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)

	ctx, cancel := context.WithCancel(context.Background())
	s, err := service.Open(ctx, service.Options{
		Name:     "theatre",
		Log:      "file://" + dir + "/log", // or waltz://host:port, for several instances
		Schemes:  []waltz.Scheme{embedded.Scheme},
		Database: sqlite.At(dir + "/theatre.db"), // or postgres.At, or mysql.At
	}, seatBooked)
	if err != nil {
		log.Fatal(err)
	}

	// Decisions wait until Run or Serve applies the log to the tables.
	done := make(chan error)
	go func() { done <- s.Run(ctx) }()

	result, err := s.Decide(ctx, "", func(d *service.Decision) error {
		return d.Put(Booking{Seat: "A1", Customer: 17})
	})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("committed transaction", result.ID)

	cancel() // Run closes the service
	if err := <-done; err != nil {
		log.Fatal(err)
	}
	// Output: committed transaction 0
}

// With an idempotency key, a repeated request commits only once. The package example declares
// the service.
func ExampleService_Decide() {
	s, stop := startTheatre(seatBooked)
	defer stop()

	decide := func(d *service.Decision) error {
		return bookSeat(d, Booking{Seat: "A1", Customer: 17})
	}
	for range 2 {
		result, err := s.Decide(context.Background(), "request-1", decide)
		if err != nil {
			log.Fatal(err)
		}
		fmt.Printf("transaction %d, already done: %t\n", result.ID, result.AlreadyDone)
	}

	// Another key is another request.
	_, err := s.Decide(context.Background(), "request-2", decide)
	fmt.Println(s.Explain(err))
	// Output:
	// transaction 0, already done: false
	// transaction 0, already done: true
	// declined the seat is taken
}

// Handle makes an HTTP handler of a decision. The package example declares the service.
func ExampleHandle() {
	s, stop := startTheatre(seatBooked)
	defer stop()

	mux := http.NewServeMux() // a program passes it to s.Serve
	mux.Handle("POST /bookings", service.Handle(s, bookSeat))

	for _, body := range []string{`{"Seat":"A1","Customer":17}`, `{"Seat":"A1","Customer":18}`} {
		w := httptest.NewRecorder()
		mux.ServeHTTP(w, httptest.NewRequest("POST", "/bookings", strings.NewReader(body)))
		fmt.Print(w.Code, " ", w.Body)
	}
	// Output:
	// 200 {"partition":0,"id":0}
	// 409 {"error":"the seat is taken"}
}

// Here the service chooses the seat, so the caller needs the event as the answer. A repeated
// request gets the same seat. The package example declares the service.
func ExampleRespond() {
	s, stop := startTheatre(seatBooked)
	defer stop()

	type Wish struct{ Customer int64 }
	anySeat := func(d *service.Decision, wish Wish) (Booking, error) {
		for _, seat := range []string{"A1", "A2"} {
			if !bookings.Has(d, seat) {
				return Booking{Seat: seat, Customer: wish.Customer}, nil
			}
		}
		return Booking{}, service.Decline(errors.New("sold out"))
	}
	mux := http.NewServeMux()
	mux.Handle("POST /bookings", service.Respond(s, anySeat))

	for _, key := range []string{"first", "first", "second", "third"} {
		r := httptest.NewRequest("POST", "/bookings", strings.NewReader(`{"Customer":17}`))
		r.Header.Set("Idempotency-Key", key)
		w := httptest.NewRecorder()
		mux.ServeHTTP(w, r)
		fmt.Print(key, ": ", w.Code, " ", w.Body)
	}
	// Output:
	// first: 200 {"Seat":"A1","Customer":17}
	// first: 200 {"Seat":"A1","Customer":17}
	// second: 200 {"Seat":"A2","Customer":17}
	// third: 409 {"error":"sold out"}
}

// A table is an ordinary SQL table. A query sees everything that was committed before the call.
// The package example declares the service.
func ExampleService_Read() {
	ctx := context.Background()
	s, stop := startTheatre(seatBooked)
	defer stop()

	for _, b := range []Booking{{"A1", 17}, {"A2", 17}, {"B1", 18}} {
		_, err := s.Decide(ctx, "", func(d *service.Decision) error { return bookSeat(d, b) })
		if err != nil {
			log.Fatal(err)
		}
	}

	var seats int
	err := s.Read(ctx, func(ctx context.Context, v service.View) error {
		return v.QueryRow(ctx, `SELECT count(*) FROM bookings WHERE customer = $1`, 17).Scan(&seats)
	})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("customer 17 has", seats, "seats")
	// Output: customer 17 has 2 seats
}
