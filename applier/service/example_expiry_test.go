package service_test

import (
	"fmt"
	"time"

	"github.com/google/uuid"

	"github.com/waltz-log/waltz/applier/service"
)

// A request whose idempotency key has expired is a new one.
func Example_expiringKeys() {
	type Ordered struct{ ID uuid.UUID }
	ordered := service.Apply("ordered", func(*service.Writes, Ordered) {})
	order := func(d *service.Decision) (Ordered, error) { return Ordered{d.NewID()}, nil }

	options := service.Options{Name: "shop", RequestKeysFor: 7 * 24 * time.Hour}

	box := service.NewSandbox(ordered)
	box.RequestKeysFor = options.RequestKeysFor
	request := service.Request{Method: "order", Key: "4711"}
	first, _ := service.DoIn(box, request, order)
	for _, days := range []time.Duration{6, 1} {
		box.Now = box.Now.Add(days * 24 * time.Hour)
		again, _ := service.DoIn(box, request, order)
		fmt.Println("the same order:", again == first)
	}
	// Output:
	// the same order: true
	// the same order: false
}
