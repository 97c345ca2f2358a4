package service_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"

	"github.com/waltz-log/waltz/applier/service"
)

// A route answers with 201, and with the result of a query. The package example declares the service.
func ExampleRoute() {
	s, stop := startTheatre(seatBooked)
	defer stop()
	mux := http.NewServeMux()

	book := func(_ *service.Decision, body struct{ Booking Booking }) (Booking, error) {
		if body.Booking.Seat == "royal box" {
			return Booking{}, service.Refuse(http.StatusForbidden, errors.New("not for sale"))
		}
		return body.Booking, nil
	}
	show := func(r *http.Request, b Booking) (any, error) {
		var sold int
		err := s.Read(r.Context(), func(ctx context.Context, v service.View) error {
			return v.QueryRow(ctx, `SELECT count(*) FROM bookings`).Scan(&sold)
		})
		return map[string]any{"seat": b.Seat, "sold": sold}, err
	}
	get := func(r *http.Request, _ struct{}) (any, error) {
		return bookings.Get(r.Context(), s, r.PathValue("seat"))
	}

	mux.Handle("POST /bookings", service.Route(s, http.StatusCreated, book, show))
	mux.Handle("GET /seats/{seat}", service.Reply(s, http.StatusOK, get))

	for _, seat := range []string{"A1", "royal box"} {
		body := fmt.Sprintf(`{"booking":{"seat":%q,"customer":17}}`, seat)
		answer := httptest.NewRecorder()
		mux.ServeHTTP(answer, httptest.NewRequest("POST", "/bookings", strings.NewReader(body)))
		fmt.Print(answer.Code, " ", answer.Body)
	}
	// Output:
	// 201 {"seat":"A1","sold":1}
	// 403 {"error":"not for sale"}
}
