package e2e

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/waltz"
)

// shopBooks is what the log says about the shop. It shares no code with the services.
type shopBooks struct {
	*tail
	requests map[place]shopRequest
	shelves  map[int64]*shopShelf
	orders   []*shopOrder
	named    map[string]*shopOrder
	causes   map[place]*shopOrder // by each of their transactions
}

// shopShelf is what the warehouse tells about an item.
type shopShelf struct{ Left, Delivered, Ordered, Moved int64 }

type shopOrder struct {
	Item, Order, Pieces int64

	partition waltz.Partition
	has       map[string]bool // kinds of its transactions
	ended     map[string]bool // reactions that have an outcome
}

// name is what the provider knows it by.
func (o *shopOrder) name() string { return fmt.Sprintf("%d/%d", o.Item, o.Order) }

// settled reports whether no reaction is open.
func (o *shopOrder) settled() bool {
	return o.ended["charge"] && o.ended["release"] && o.ended["check"] == o.has["charged"] && o.ended["refund"] == o.has["refund_due"]
}

func newShopBooks(t testing.TB, url string) *shopBooks {
	b := &shopBooks{requests: map[place]shopRequest{}, shelves: map[int64]*shopShelf{}, named: map[string]*shopOrder{}, causes: map[place]*shopOrder{}}
	b.tail = newTail(t, url, b.enter, "delivered", "moved", "reserved", "released", "charged", "refund_due", "refunded")
	return b
}

func (b *shopBooks) enter(kind string, c waltz.Committed) {
	at := place{c.Partition, c.ID}
	require.False(b.t, strings.HasPrefix(c.Key, "waltz.aside:"), "a task is set aside: %s", c.Key)
	if rest, is := strings.CutPrefix(c.Key, "waltz.done:orders:"); is {
		var reaction string
		var cause place
		_, err := fmt.Sscanf(strings.ReplaceAll(rest, ":", " "), "%s %d %x", &reaction, &cause.Partition, &cause.ID)
		require.NoError(b.t, err)
		require.False(b.t, b.causes[cause].ended[reaction], "a second outcome: %s", c.Key)
		b.causes[cause].ended[reaction] = true
	}
	if kind == "" {
		return
	}
	o := &shopOrder{partition: c.Partition, has: map[string]bool{}, ended: map[string]bool{}}
	require.NoError(b.t, json.Unmarshal(c.Data, o))
	if route, is := map[string]string{"delivered": "warehouse POST /deliveries", "moved": "warehouse POST /moves", "reserved": "orders POST /orders"}[kind]; is {
		key, found := strings.CutPrefix(c.Key, route+":")
		require.True(b.t, found, "%v has the key %s", at, c.Key)
		b.requests[at] = shopRequest{key, route[strings.Index(route, "/"):], string(c.Data)}
	}
	b.count(kind, o.Item, o.Pieces)
	if o.Order == 0 {
		return
	}
	if b.named[o.name()] == nil {
		b.named[o.name()], b.orders = o, append(b.orders, o)
	}
	o = b.named[o.name()]
	require.False(b.t, o.has[kind], "order %s is %s twice", o.name(), kind)
	require.False(b.t, kind == "released" && o.has["charged"], "order %s is released although it is paid", o.name())
	o.has[kind], b.causes[at] = true, o
}

// count keeps the stock. At no time may there be less than none.
func (b *shopBooks) count(kind string, item, pieces int64) {
	if b.shelves[item] == nil {
		b.shelves[item] = new(shopShelf)
	}
	s := b.shelves[item]
	switch kind {
	case "delivered":
		s.Delivered += pieces
	case "moved":
		s.Moved += pieces
	case "reserved":
		s.Ordered += pieces
	case "released":
		s.Ordered -= pieces
	}
	s.Left = s.Delivered - s.Ordered - s.Moved
	require.GreaterOrEqual(b.t, s.Left, int64(0), "item %d was sold twice", item)
}
