package main

import (
	"strconv"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/waltz"
)

// oldHandlers are for the kinds that only earlier releases have written. A rebuild meets those again.
var oldHandlers []Handler

// handlers returns handlers that apply transactions one by one.
func handlers() []Handler {
	return append([]Handler{
		applier.On(received, applyReceived),
		applier.On(ordered, applyOrdered),
	}, oldHandlers...)
}

// batchHandlers returns handlers that apply many orders with one call.
func batchHandlers() []Handler {
	return append([]Handler{
		applier.On(received, applyReceived),
		applier.OnBatch(ordered, applyOrders),
	}, oldHandlers...)
}

// quarantineHandlers returns handlers that also name the items that a transaction
// changes. The policy QuarantineKey needs the names.
func quarantineHandlers() []Handler {
	return append([]Handler{
		applier.Keyed(applier.On(received, applyReceived), deliveredItem),
		applier.Keyed(applier.OnBatch(ordered, applyOrders), soldItem),
	}, oldHandlers...)
}

func deliveredItem(r waltz.Record[Delivery]) []string {
	return []string{strconv.FormatInt(r.Value.Item, 10)}
}

func soldItem(r waltz.Record[Order]) []string {
	return []string{strconv.FormatInt(r.Value.Item, 10)}
}
