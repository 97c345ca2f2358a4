package main

import (
	"strconv"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/waltz"
)

// handlers returns handlers that apply transactions one by one.
func handlers() []Handler {
	return []Handler{
		applier.On(received, applyReceived),
		applier.On(ordered, applyOrdered),
		applier.On(receivedByNumber, applyReceived),
		applier.On(orderedByNumber, applyOrdered),
	}
}

// batchHandlers returns handlers that apply many orders with one call.
func batchHandlers() []Handler {
	return []Handler{
		applier.On(received, applyReceived),
		applier.OnBatch(ordered, applyOrders),
		applier.On(receivedByNumber, applyReceived),
		applier.OnBatch(orderedByNumber, applyOrders),
	}
}

// quarantineHandlers returns handlers that also name the items that a transaction
// changes. The policy QuarantineKey needs the names.
func quarantineHandlers() []Handler {
	delivered := func(r waltz.Record[Delivery]) []string { return []string{strconv.FormatInt(r.Value.Item, 10)} }
	sold := func(r waltz.Record[Order]) []string { return []string{strconv.FormatInt(r.Value.Item, 10)} }
	return []Handler{
		applier.Keyed(applier.On(received, applyReceived), delivered),
		applier.Keyed(applier.OnBatch(ordered, applyOrders), sold),
		applier.Keyed(applier.On(receivedByNumber, applyReceived), delivered),
		applier.Keyed(applier.OnBatch(orderedByNumber, applyOrders), sold),
	}
}
