package wholesale

import (
	"context"
	"encoding/json"
	"net/http"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/examples/tpcc/spec"
)

// Routes serves the five transactions. Bodies are their inputs and outputs, as JSON.
func Routes(s *service.Service) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("POST /new-order", service.Respond(s, newOrder))
	mux.Handle("POST /payment", service.Respond(s, payment))
	mux.Handle("POST /order-status", service.Respond(s, orderStatus))
	mux.Handle("POST /delivery", service.Respond(s, delivery))
	mux.HandleFunc("POST /stock-level", func(w http.ResponseWriter, r *http.Request) {
		var in spec.StockLevelInput
		if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, 1024)).Decode(&in); err != nil {
			s.Answer(w, nil, service.Invalid(err))
			return
		}
		out, err := stockLevel(r.Context(), s, in)
		s.Answer(w, out, err)
	})
	mux.HandleFunc("GET /readyz", s.Ready)
	return mux
}

// System is a [spec.System] that calls a running service in this process.
type System struct {
	*service.Service
	// WholeDeliveries makes one transaction of a delivery, instead of one for each district. That is
	// slower, because it conflicts with every new order of its warehouse.
	WholeDeliveries bool
	// Delivered has the last delivered order of each district, for Tour.After. It may be nil.
	Delivered *sync.Map
}

// Load commits a part of the population.
func (s System) Load(ctx context.Context, b spec.Batch) error {
	_, err := s.Decide(ctx, "", func(d *service.Decision) error { return d.Put(b) })
	return err
}

// NewOrder places an order.
func (s System) NewOrder(ctx context.Context, in spec.NewOrderInput) (spec.NewOrderOutput, error) {
	return do(ctx, s.Service, "new-order", newOrder, in)
}

// Payment takes a payment.
func (s System) Payment(ctx context.Context, in spec.PaymentInput) (spec.PaymentOutput, error) {
	return do(ctx, s.Service, "payment", payment, in)
}

// OrderStatus returns a customer's last order.
func (s System) OrderStatus(ctx context.Context, in spec.OrderStatusInput) (spec.OrderStatusOutput, error) {
	return do(ctx, s.Service, "order-status", orderStatus, in)
}

// Delivery delivers the oldest open order of each district.
func (s System) Delivery(ctx context.Context, in spec.DeliveryInput) (out spec.DeliveryOutput, _ error) {
	if s.WholeDeliveries {
		return do(ctx, s.Service, "delivery", delivery, Tour{DeliveryInput: in})
	}
	var tours errgroup.Group
	for i := range int32(spec.Districts) {
		tours.Go(func() error {
			part, err := s.deliverIn(ctx, Tour{DeliveryInput: in, DistrictID: i + 1})
			out.OrderIDs[i] = part.OrderIDs[i]
			return err
		})
	}
	err := tours.Wait()
	return out, err
}

// deliverIn delivers in one district.
func (s System) deliverIn(ctx context.Context, tour Tour) (spec.DeliveryOutput, error) {
	if s.Delivered == nil {
		return do(ctx, s.Service, "delivery", delivery, tour)
	}
	district := spec.DistrictKey{WarehouseID: tour.WarehouseID, ID: tour.DistrictID}
	if last, known := s.Delivered.Load(district); known {
		tour.After = last.(int32)
	}
	out, err := do(ctx, s.Service, "delivery", delivery, tour)
	s.Delivered.Store(district, out.OrderIDs[district.ID-1])
	return out, err
}

// StockLevel counts the recent items that are short.
func (s System) StockLevel(ctx context.Context, in spec.StockLevelInput) (spec.StockLevelOutput, error) {
	return stockLevel(ctx, s.Service, in)
}

// do makes a decision without an idempotency key, which the specification does not have.
func do[In, Out any](ctx context.Context, s *service.Service, method string, decide func(*service.Decision, In) (Out, error), in In) (Out, error) {
	out, _, err := service.Do(ctx, s, service.Request{Method: method}, func(d *service.Decision) (Out, error) { return decide(d, in) })
	return out, err
}
