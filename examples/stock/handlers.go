package main

import "github.com/waltz-log/waltz/applier"

// oldHandlers are for the kinds that only earlier releases have written. A rebuild meets those again.
var oldHandlers []Handler

func handlers() []Handler {
	return append([]Handler{
		quantities.On(received, addDelivery),
		quantities.On(ordered, takeOrder),
		applier.On(ordered, recordOrder),
	}, oldHandlers...)
}

func addDelivery(c *applier.Changes[int64, int64], d Delivery) {
	c.Update(d.Item, func(old int64) int64 { return old + d.Quantity })
}

func takeOrder(c *applier.Changes[int64, int64], o Order) {
	c.Update(o.Item, func(old int64) int64 { return old - o.Quantity })
}
