package main

import (
	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/waltz"
)

// Earlier releases of this program wrote their transactions with the headers 1 and 2, and those are still in their
// logs. Leave this file out of a new program: in a shared log, those numbers may be another team's.
var (
	receivedByNumber = waltz.Kind[Delivery]{Header: 1, Name: "stock.received"}
	orderedByNumber  = waltz.Kind[Order]{Header: 2, Name: "stock.ordered"}
)

func init() {
	oldHandlers = []Handler{
		quantities.On(receivedByNumber, addDelivery),
		quantities.On(orderedByNumber, takeOrder),
		applier.On(orderedByNumber, recordOrder),
	}
}
