package main

import (
	"errors"
	"net/http"
	"os"
	"time"

	"github.com/google/uuid"

	"github.com/waltz-log/waltz/applier/service"
)

// itemKey is a composite key. Its store chooses the partition.
type itemKey struct {
	Store  string
	Number int64
}

// item has a column of each type.
type item struct {
	Name     string `waltz:"index"`
	Pieces   int64
	Shelf    int32
	Fragile  bool
	Weight   float64
	Price    string `waltz:"type=decimal(12,2)"`
	Added    time.Time
	Expires  time.Time `waltz:"type=date"`
	Supplier uuid.UUID
	Picture  []byte
	Tags     []string
	Remark   *string `waltz:"column=note"`
}

var items = service.NewTable[itemKey, item]("items").PartitionBy(func(k itemKey) string { return k.Store })

type stocked struct {
	Key  itemKey
	Item item
}

type sale struct {
	Key    itemKey
	Pieces int64
}

// receipt is the transaction of a sale, and the answer to it.
type receipt struct {
	ID     uuid.UUID
	Key    itemKey
	Pieces int64
	Left   int64
}

// stockEvents returns the kinds of the stock. With the variable FORGETS_SALES, it lacks one.
func stockEvents() []service.Event {
	events := []service.Event{
		service.Apply("stocked", func(w *service.Writes, s stocked) { items.Insert(w, s.Key, s.Item) }, items),
	}
	if os.Getenv("FORGETS_SALES") != "" {
		return events
	}

	return append(events, service.Apply("sold", func(w *service.Writes, r receipt) {
		items.Update(w, r.Key, func(i *item) { i.Pieces -= r.Pieces })
	}, items))
}

func stockRoutes(s *service.Service, mux *http.ServeMux) {
	mux.Handle("POST /items", service.Handle(s, put[stocked]))
	mux.HandleFunc("GET /items/{store}", func(w http.ResponseWriter, r *http.Request) {
		row, err := items.Get(r.Context(), s, itemKey{Store: r.PathValue("store"), Number: 1})
		s.Answer(w, row, err)
	})

	sales := service.Respond(s, sell)
	mux.HandleFunc("POST /sales", func(w http.ResponseWriter, r *http.Request) {
		sales.ServeHTTP(w, r.WithContext(service.WithCaller(r.Context(), r.URL.Query().Get("caller"))))
	})
}

func sell(d *service.Decision, s sale) (receipt, error) {
	row, err := items.Read(d, s.Key)
	if err != nil {
		return receipt{}, err
	}
	if s.Pieces > row.Pieces {
		return receipt{}, service.Decline(errors.New("too few pieces are left"))
	}
	return receipt{ID: d.NewID(), Key: s.Key, Pieces: s.Pieces, Left: row.Pieces - s.Pieces}, nil
}
