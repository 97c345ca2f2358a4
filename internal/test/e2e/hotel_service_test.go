package e2e

import (
	"context"
	"errors"
	"net/http"
	"strings"

	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/sqlite"
)

// hotelRequest asks a hotel for something. Nights are numbered, and To is the first one after a stay.
type hotelRequest struct {
	Number   int // of the request
	Op       string
	Guest    int    `json:",omitempty"`
	Other    int    `json:",omitempty"`
	Address  string `json:",omitempty"`
	Booking  int    `json:",omitempty"`
	Room     int    `json:",omitempty"`
	From, To int    `json:",omitempty"`
}

// The operations.
const (
	opRegister = "register" // Guest gets Address, in any case of letters
	opSwap     = "swap"     // Guest and Other exchange their addresses
	opRelease  = "release"  // the guest who has Address loses it
	opBook     = "book"     // Booking is made, or moved to Room, From and To
	opCancel   = "cancel"   // the first booking of Room that begins at From or later is cancelled
	opList     = "list"     // only reads the bookings of Room, and who has Address
)

// hotelEvent is the only kind of the hotel. It tells what its decision has seen, so that a replay also finds the
// stale reads that have done no harm.
type hotelEvent struct {
	hotelRequest
	Seen      []int    `json:",omitempty"` // guests or bookings
	Addresses []string `json:",omitempty"` // of Guest and Other, before a swap
}

type (
	hotelGuest   struct{ Address string }
	hotelBooking struct{ Room, Arrival, Departure int }
)

// hotel is a service with a unique value that changes, and a sorted group.
type hotel struct {
	guests    *service.Table[int, hotelGuest]
	bookings  *service.Table[int, hotelBooking]
	byAddress *service.Unique[int, hotelGuest, string]
	byRoom    *service.Group[int, hotelBooking, int, int]
}

func newHotel() *hotel {
	h := &hotel{guests: service.NewTable[int, hotelGuest]("guests"), bookings: service.NewTable[int, hotelBooking]("bookings")}
	h.byAddress = service.NewUnique(h.guests, "address", func(_ int, g hotelGuest) (string, bool) {
		return strings.ToLower(g.Address), g.Address != ""
	})
	h.byRoom = service.NewSortedGroup(h.bookings, "room", func(_ int, b hotelBooking) (room, arrival int, _ bool) {
		return b.Room, b.Arrival, true
	})
	return h
}

func (h *hotel) write(w *service.Writes, e hotelEvent) {
	switch e.Op {
	case opRegister:
		h.guests.Put(w, e.Guest, hotelGuest{e.Address})
	case opSwap:
		h.guests.Put(w, e.Guest, hotelGuest{e.Addresses[1]})
		h.guests.Put(w, e.Other, hotelGuest{e.Addresses[0]})
	case opRelease:
		h.guests.Update(w, e.Seen[0], func(g *hotelGuest) { g.Address = "" })
	case opBook:
		h.bookings.Put(w, e.Booking, hotelBooking{e.Room, e.From, e.To})
	case opCancel:
		h.bookings.Delete(w, e.Seen[0])
	}
}

// decide ignores the errors of reads, because a decision ends with them anyway.
func (h *hotel) decide(d *service.Decision, r hotelRequest) (hotelEvent, error) {
	e := hotelEvent{hotelRequest: r}
	switch r.Op {
	case opSwap:
		for _, id := range []int{r.Guest, r.Other} {
			guest, _, _ := h.guests.Find(d, id)
			e.Addresses = append(e.Addresses, guest.Address)
		}
	case opRelease:
		holder, found, _ := h.byAddress.Find(d, strings.ToLower(r.Address))
		if !found {
			return e, service.Decline(errors.New("nobody has this address"))
		}
		e.Seen = []int{holder.Key}
	case opBook:
		return h.book(d, e)
	case opCancel:
		first, found, _ := h.byRoom.First(d, r.Room, service.Range[int]{From: &r.From})
		if !found {
			return e, service.Decline(errors.New("there is no such booking"))
		}
		e.Seen = []int{first.Key}
	case opList:
		return h.list(d, e), service.Unchanged()
	}
	return e, nil // the index alone declines an address that is taken
}

// book looks at the last other booking that begins before the stay ends.
func (h *hotel) book(d *service.Decision, e hotelEvent) (hotelEvent, error) {
	page, err := h.byRoom.List(d, e.Room, service.Range[int]{Before: &e.To, Descending: true, Limit: 2})
	for _, b := range page.Entries {
		if b.Key == e.Booking {
			continue
		}
		if b.Row.Departure > e.From {
			return e, service.Decline(errors.New("the room is booked"))
		}
		e.Seen = []int{b.Key}
		break
	}
	return e, err
}

// list reads the bookings in pages, and then the holder of the address, or 0.
func (h *hotel) list(d *service.Decision, e hotelEvent) hotelEvent {
	for r := (service.Range[int]{Limit: 2}); ; {
		page, _ := h.byRoom.List(d, e.Room, r)
		for _, b := range page.Entries {
			e.Seen = append(e.Seen, b.Key)
		}
		if r.Cursor = page.Next; r.Cursor == "" {
			break
		}
	}
	holder, _, _ := h.byAddress.Find(d, strings.ToLower(e.Address))
	e.Seen = append(e.Seen, holder.Key)
	return e
}

// hotelWorker serves the hotel until it is stopped.
func hotelWorker(ctx context.Context, j job) error {
	o := service.Options{Name: "hotel", Log: j.Log, Database: sqlite.At(j.View), MemoryMax: j.MemoryMax, StopDelay: -1}
	switch {
	case strings.HasPrefix(j.View, "postgres"):
		o.Database = postgres.At(j.View)
	case strings.HasPrefix(j.View, "mysql"):
		o.Database = mysql.At(j.View)
	}
	h := newHotel()
	s, err := service.Open(ctx, o, service.Apply("hotel", h.write, h.guests, h.bookings))
	if err != nil {
		return err
	}
	mux := http.NewServeMux()
	mux.Handle("POST /", service.Respond(s, h.decide))
	mux.HandleFunc("GET /readyz", s.Ready)
	mux.HandleFunc("GET /catch-up", func(w http.ResponseWriter, r *http.Request) { s.Answer(w, nil, s.CatchUp(r.Context())) })
	return s.Serve(ctx, j.Listen, mux)
}
