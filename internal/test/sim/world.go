package sim

import (
	"fmt"
	"math/bits"
	"math/rand/v2"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
)

// world is one partition with its metadata, storages, servers and clients.
type world struct {
	setup
	cluster
	trace    trace
	register register
	latest   session.PartitionState // M as the session that opened last has written it, perhaps to a copy
	saved    *register              // a backup of the register
	storages []*storage
	servers  []*server
	clients  []*client
	sessions []*serverSession

	flight []*packet // messages and timers that are under way, the oldest first
	past   [64]*packet
	passed int
	cut    [serversMax + 1][storagesMax + 1]bool // set if no message passes between these two
	slow   uint16                                // a bit for each storage and then each server whose messages wait

	truth     []*rec // all records that a server has ever known as committed
	attempts  map[txn.RequestID]*attempt
	lastTaken [locks]txn.ID
	written   map[place]*rec // every record ever made
	newest    *storage       // the storage that answered last
	newestBy  *server        // the server that got this answer

	votes            []vote // buffer for checkRecoverable
	messages, faults int
	numbers          uint64 // number of incarnations, starts and requests so far
	generation       int64
	closed           bool          // too many disks were lost, so that no session could open at the end
	repaired         bool          // everything is repaired, and nothing breaks any more
	recovered        txn.SessionID // session that the last forced recovery claimed
	recoveries       int           // number of forced recoveries so far
	renewed          int           // how often the operator has brought M up to date
	learners         Learners
	flows            Flows
	chains           Chains
	trims            Trims
	timeless         map[txn.ID]bool // records whose time a session could not read
	startMax         txn.ID          // the highest local start that M or a copy of it has had
}

const (
	storagesMax = 7
	serversMax  = 3
)

// place names a record.
type place struct {
	id    txn.ID
	stamp txn.SessionID
}

// rec is a transaction as a session wrote it. There is only one rec for it, which all
// replicas share. So records can be compared by pointer.
type rec struct {
	id      txn.ID
	stamp   txn.SessionID
	time    txn.Timestamp
	prev    *rec
	frame   []byte
	try     *attempt
	durable uint16 // a bit for each storage that has ever had it on its disk
}

func newWorld(s setup, words bool) *world {
	w := &world{setup: s, written: make(map[place]*rec, 128), attempts: make(map[txn.RequestID]*attempt, 128)}
	w.timeless = map[txn.ID]bool{}
	w.trace = trace{hash: hashStart, words: words}
	for i := range s.storages {
		w.storages = append(w.storages, newStorage(w, i))
	}
	for i := range s.servers {
		w.servers = append(w.servers, &server{w: w, index: i, process: newSequencing(w)})
	}
	for i := range s.clients {
		w.clients = append(w.clients, &client{w: w, index: i, hwm: txn.None})
	}
	for i := range w.lastTaken {
		w.lastTaken[i] = txn.None
	}
	if s.twins {
		w.storages[s.storages-1].process = w.storages[int(s.target)%(s.storages-1)].process
	}
	w.register.m.Target = w.drawTarget(s.target, s.target>>4)
	if n := len(w.register.m.Target); s.learners && n == s.storages {
		w.register.m.Target = w.register.m.Target[:n-1-int(s.target>>9)%(n-1)]
	}
	w.remark(func() string {
		return fmt.Sprintf("seed %d: %d storages, %d servers, target %v", s.seed, s.storages, s.servers, w.register.m.Target)
	})
	if s.shared {
		w.watch()
		return w
	}
	w.servers[0].open()
	return w
}

func (w *world) number() uint64 {
	w.numbers++
	return w.numbers
}

// drawTarget returns a set of storages that is determined by two numbers.
func (w *world) drawTarget(a, b uint16) []string {
	sizes := []int{3, 3, 3, 3, 5, 5, 1, 2, 4, 7, 6}
	n := min(sizes[int(a)%len(sizes)], len(w.storages))
	rnd := rand.New(rand.NewPCG(uint64(b), 7))
	var names []string
	for _, i := range rnd.Perm(len(w.storages))[:n] {
		names = append(names, w.storages[i].name)
	}
	return names
}

// names returns the names of all storages.
func (w *world) names() (all []string) {
	for _, s := range w.storages {
		all = append(all, s.name)
	}
	return all
}

// storage returns a storage by its name, s1 and up.
func (w *world) storage(name string) *storage { return w.storages[name[1]-'1'] }

// act carries out one action.
func (w *world) act(a action) {
	w.trace.add(uint64(a.op)<<32 | uint64(a.a)<<16 | uint64(a.b))
	switch a.op {
	case opDeliver:
		for i := range 1 + a.b%6 {
			w.deliverSome(a.a + i*7919)
		}
	case opSync:
		w.storages[int(a.a)%len(w.storages)].sync(a.b)
	case opSubmit:
		w.clients[int(a.a)%len(w.clients)].submit(a.b)
	case opSubscribe:
		w.clients[int(a.a)%len(w.clients)].subscribe(int(a.b))
	case opOpen:
		w.servers[int(a.a)%len(w.servers)].reopen(a.b%8 == 0)
	case opConfirm:
		w.servers[int(a.a)%len(w.servers)].confirm()
	case opRaise:
		w.servers[int(a.a)%len(w.servers)].raise(a.b)
	default:
		if w.fault(a) {
			w.faults++
		}
	}
	w.checkRecoverable()
}

// eligible reports whether a member would have a vote now. Its disk must be the one that
// M remembers, and must not have lost the session that M says.
func (w *world) eligible(m session.Member) bool {
	s := w.storage(m.Storage)
	return s.disk.state.Self.Incarnation == m.Incarnation && s.disk.state.Installed >= m.Installed
}

// remembered returns the newest M. If M may have been set back, this is the one that the
// session that opened last has written.
func (w *world) remembered() *session.PartitionState {
	if w.old {
		return &w.latest
	}
	return &w.register.m
}

// survivors returns how many members would have a vote now if one storage were lost. The
// storage may be nil.
func (w *world) survivors(without *storage) int {
	var have uint16
	for _, m := range w.remembered().Members {
		if s := w.storage(m.Storage); (without == nil || s.process != without.process) && w.eligible(m) {
			have |= s.bit
		}
	}
	return bits.OnesCount16(have)
}
