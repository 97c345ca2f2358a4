// Package budget limits what the feeds and reads of a server hold for clients (I9), and gives each
// client a share.
//
// # Shares
//
// A client may hold half of the bytes that all other clients leave. Each of its connections may
// hold half of what its other connections leave of that. So whoever stops reading leaves room for
// the next one, and nobody needs to know how many clients there are. A client or a connection that
// holds nothing may always take what is left above it. The numbers of feeds and of reads are shared
// in the same way, with nine tenths in the place of half.
//
// # Messages
//
// Nobody knows the size of a record before it is read. So a [Reader] first reserves room for the
// largest message, then reads, and then keeps only what the message takes, until that is written
// to the network.
//
// A reader whose client does not read keeps its message. If all messages were large, a few hundred
// such readers would use up the share, and the other readers of that connection would wait for
// them. So messages get smaller as a share fills.
package budget

import (
	"container/list"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/waltz-log/waltz/internal/text/bytesize"
)

// Kind says whether a reader is a feed or a read. Each kind has its own slots.
type Kind int

// The kinds.
const (
	Feed Kind = iota
	Read
	kinds
)

func (k Kind) String() string { return [...]string{"subscriptions", "reads"}[k] }

// The sizes of messages. A message always has at least one record.
const (
	Large  = 256 << 10
	medium = 32 << 10
	small  = 4 << 10
)

// Options configure a budget. All are required.
type Options struct {
	Bytes      int        // of all readers together; at least MessageMax
	MessageMax int        // the bytes that are reserved for one message
	Slots      [kinds]int // the number of readers of each kind
	Logger     *slog.Logger
}

// Budget is the budget of a server. Use [New] to make one. All methods may be called concurrently.
type Budget struct {
	o Options

	mu      sync.Mutex // guards the rest, and all accounts and readers
	total   account
	waiting []*account // the connections with waiting readers; the first one is next
	waiters int
	refused uint64
	told    map[string]time.Time // when each kind of line was last logged
}

// account is what the server, a client or a connection holds.
type account struct {
	name     string
	parent   *account // nil for the server
	children map[string]*account

	held, reserved int // bytes
	slots          [kinds]int
	queue          list.List // of a connection: the *Reader that wait for room
}

// New returns a budget of which nothing is used.
func New(o Options) *Budget { return &Budget{o: o, told: map[string]time.Time{}} }

// Stats is a snapshot of a budget.
type Stats struct {
	Bytes, BytesMax int    // held or reserved, and the limit
	Waiting         int    // readers that wait for room
	Refused         uint64 // readers that have got no slot
}

// Stats returns a snapshot.
func (b *Budget) Stats() Stats {
	b.mu.Lock()
	defer b.mu.Unlock()
	return Stats{Bytes: b.total.used(), BytesMax: b.o.Bytes, Waiting: b.waiters, Refused: b.refused}
}

func (a *account) used() int    { return a.held + a.reserved }
func (a *account) settled() int { return a.held }

func (a *account) child(name string) *account {
	if a.children == nil {
		a.children = map[string]*account{}
	}
	if a.children[name] == nil {
		a.children[name] = &account{name: name, parent: a}
	}
	return a.children[name]
}

// add changes an account and those above it.
func (a *account) add(held, reserved int) {
	for ; a != nil; a = a.parent {
		a.held, a.reserved = a.held+held, a.reserved+reserved
	}
}

// addSlots is add for slots. It removes the accounts that have no readers.
func (a *account) addSlots(k Kind, n int) {
	for ; a != nil; a = a.parent {
		if a.slots[k] += n; a.parent != nil && a.slots == [kinds]int{} {
			delete(a.parent.children, a.name)
		}
	}
}

// resource is something that accounts share.
type resource struct {
	limit int // of the server
	spare int // an account leaves 1/spare of what it could take
	usage func(*account) int
}

// share returns how much an account may have now.
func (r resource) share(a *account) int {
	if a.parent == nil {
		return r.limit
	}
	left := r.share(a.parent) - (r.usage(a.parent) - r.usage(a))
	return left - left/r.spare
}

// lacking returns the account whose share has no room for n more, or nil if a may take them.
func (r resource) lacking(a *account, n int) *account {
	for r.usage(a)+n > r.share(a) {
		if r.usage(a) > 0 || a.parent == nil {
			return a
		}
		a = a.parent
	}
	return nil
}

// Open returns a reader for a connection of a client, or an error if there are too many. The
// reader takes a number of slots, and must be closed.
func (b *Budget) Open(client, connection string, k Kind, slots int) (*Reader, error) {
	slots = min(slots, b.o.Slots[k])
	b.mu.Lock()
	conn := b.total.child(client).child(connection)
	full := resource{b.o.Slots[k], 10, func(a *account) int { return a.slots[k] }}.lacking(conn, slots)
	if full == nil {
		conn.addSlots(k, slots)
		b.mu.Unlock()
		return &Reader{budget: b, conn: conn, kind: k, slots: slots}, nil
	}
	err := fmt.Errorf("client %s has %d %s already, which is its share of the server's %d: close some", client, full.slots[k], k, b.o.Slots[k])
	if full.parent == nil {
		err = fmt.Errorf("there are %d %s already, the most that are allowed", full.slots[k], k)
	}
	conn.addSlots(k, 0)
	b.refused++
	tell := b.dueLocked(k.String())
	b.mu.Unlock()
	if tell {
		b.o.Logger.Warn("reader was refused", "client", client, "from", connection, "error", err)
	}
	return nil, err
}

// toldEvery is how often a kind of line is logged.
const toldEvery = time.Minute

func (b *Budget) dueLocked(line string) bool {
	if last, told := b.told[line]; told && time.Since(last) < toldEvery {
		return false
	}
	b.told[line] = time.Now()
	return true
}

// fitsLocked reports whether a connection may reserve room for another message.
func (b *Budget) fitsLocked(conn *account) bool {
	return resource{b.o.Bytes, 2, (*account).used}.lacking(conn, b.o.MessageMax) == nil
}

// sizeLocked returns the size of a connection's next message. Reservations don't count, as they
// say nothing about whether the client reads.
func (b *Budget) sizeLocked(conn *account) int {
	share := resource{b.o.Bytes, 2, (*account).settled}.share(conn)
	switch {
	case conn.held > share/8*5 || share-conn.held < min(4*b.o.MessageMax, b.o.Bytes/32):
		return small
	case conn.held > share/2:
		return medium
	}
	return Large
}

// wakeLocked gives room to waiting readers. Connections take turns.
func (b *Budget) wakeLocked() {
	for i := 0; i < len(b.waiting); {
		conn := b.waiting[i]
		if !b.fitsLocked(conn) {
			i++
			continue
		}
		r := conn.queue.Front().Value.(*Reader)
		b.dequeueLocked(r)
		if conn.queue.Len() > 0 {
			b.waiting = append(slices.Delete(b.waiting, i, i+1), conn)
		}
		r.reserveLocked()
		r.granted <- struct{}{}
	}
}

func (b *Budget) enqueueLocked(r *Reader) {
	if r.conn.queue.Len() == 0 {
		b.waiting = append(b.waiting, r.conn)
	}
	r.queued = r.conn.queue.PushBack(r)
	b.waiters++
}

func (b *Budget) dequeueLocked(r *Reader) {
	r.conn.queue.Remove(r.queued)
	r.queued = nil
	b.waiters--
	if r.conn.queue.Len() == 0 {
		b.waiting = slices.DeleteFunc(b.waiting, func(a *account) bool { return a == r.conn })
	}
}

// warnSlow logs that a connection has used most of its share.
func (b *Budget) warnSlow(conn *account, held int) {
	b.o.Logger.Warn("client does not take its feeds and reads, and has used most of its share; it gets smaller messages, or waits",
		"client", conn.parent.name, "from", conn.name, "holds", bytesize.Show(int64(held)), "budget", bytesize.Show(int64(b.o.Bytes)))
}
