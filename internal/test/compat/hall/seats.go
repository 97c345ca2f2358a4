package main

import (
	"context"
	"errors"
	"flag"
	"net/http"
	"time"

	"github.com/waltz-log/waltz/applier/service"
)

// seat counts the outcomes of its effect, so it shows one that is committed twice.
type seat struct{ Customer, Mails int64 }

type booked struct {
	Seat     string
	Customer int64
}

type mailed struct{ Seat string }

var (
	seats    = service.NewTable[string, seat]("seats").PartitionBy(func(name string) string { return name })
	provider = flag.String("provider", "", "`URL` that sends the mail for a booking")
)

// seatEvents returns the kinds of the service hall, and an effect that confirms each booking.
func seatEvents(edited bool) []service.Event {
	persistent := service.ReactionOptions{
		Attempts:   1000,
		BackoffMin: 200 * time.Millisecond,
		BackoffMax: time.Second,
	}

	return []service.Event{
		service.Apply("booked", func(w *service.Writes, b booked) {
			if edited {
				b.Customer++
			}
			seats.Insert(w, b.Seat, seat{Customer: b.Customer})
		}, seats),
		service.Apply("mailed", func(w *service.Writes, m mailed) {
			seats.Update(w, m.Seat, func(s *seat) { s.Mails++ })
		}, seats),
		service.Effect("mail", mail).With(persistent),
	}
}

func seatRoutes(s *service.Service, mux *http.ServeMux) {
	mux.Handle("POST /bookings", service.Handle(s, func(d *service.Decision, b booked) error { return d.Put(b) }))
	mux.HandleFunc("GET /seats/{seat}", func(w http.ResponseWriter, r *http.Request) {
		row, err := seats.Get(r.Context(), s, r.PathValue("seat"))
		s.Answer(w, row.Customer, err)
	})
}

func mail(ctx context.Context, key string, b booked) (any, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, *provider+"/"+b.Seat, nil)
	if err != nil {
		return nil, err
	}
	r.Header.Set("Idempotency-Key", key)

	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()

	if answer.StatusCode != http.StatusOK {
		return nil, errors.New(answer.Status)
	}
	return mailed{Seat: b.Seat}, nil
}
