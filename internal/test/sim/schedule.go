package sim

import "math/rand/v2"

// op is a kind of action.
type op uint8

const (
	opDeliver   op = iota // some messages arrive
	opSync                // a storage's disk syncs
	opSubmit              // a client appends
	opSubscribe           // a client subscribes, perhaps again
	opOpen                // a server begins a session, or looks whether it should
	opConfirm             // a client asks for the end of the log
	opRaise               // a server raises the local start

	// The faults.
	opCrash          // a storage crashes
	opWipe           // a storage's disk is replaced by an empty one
	opBackup         // some disks are copied; this harms nothing by itself
	opRestore        // a disk is replaced by its older copy
	opLose           // a message is lost
	opRepeat         // a message that has arrived comes again
	opTimeout        // a server gives up a call
	opSplit          // the network is cut
	opMend           // the network is whole, and all storages are up
	opSlow           // the messages of some storages and servers wait
	opBreak          // a stream of appends breaks
	opTarget         // the operator wants other replicas
	opServerCrash    // a server crashes
	opAssign         // the partition is assigned to a server
	opStrand         // one storage is left with records that no other has
	opRestoreMember  // a member's disk is replaced while its answers are under way
	opRepeatTruncate // a Truncate comes again
	opTakeOver       // a server takes over, and the old one does not notice
	opDisturbChange  // something goes wrong while newcomers get their copy
	opRecover        // the operator makes a forced recovery
	opMetadata       // the metadata is set back or copied, or brought up to date
	opRoom           // a storage has no room for appends, or has room again
	opVanish         // the entries of servers vanish from the metadata
	ops
)

const firstFault = opCrash

// action is one thing that happens. Its operands choose from lists, modulo their lengths.
// So every action has a meaning in every state.
type action struct {
	op   op
	a, b uint16
}

// setup determines how a schedule begins, and which actions are drawn.
type setup struct {
	seed       uint64
	storages   int
	servers    int
	clients    int
	window     int  // how many transactions the lock table and the request window remember
	length     int  // least number of actions
	disaster   bool // older states of disks are restored unnoticed, so fewer rules are checked
	keep       bool // newcomers get their copy before a session opens on them
	learners   bool // most faults hit newcomers
	forced     bool // the operator gives up lost majorities
	old        bool // the metadata is set back, and servers work on copies of it
	twins      bool // the names of two storages lead to one process
	shared     bool // an assignment says which server owns the partition; otherwise they fight for it
	unanswered int  // how many bytes a replica may leave unanswered before it falls behind
	reckless   bool // so many disks may be lost that no session can open
	target     uint16
	weights    [ops]int
	total      int // sum of all weights
	quiet      int // sum of the weights that are not faults
}

// A schedule has at least so many messages and faults, unless it reaches actionsMax.
const (
	messagesMin = 500
	faultsMin   = 3
	actionsMax  = 20000
)

// ordinary has the weights of the actions that are not faults.
var ordinary = [ops]int{opDeliver: 520, opSync: 150, opSubmit: 110, opSubscribe: 12, opOpen: 5, opConfirm: 16}

// trouble has the weights of the faults. Each schedule leaves out about a third of them
// and has more of some others, so that schedules are different.
var trouble = [ops]int{
	opCrash: 22, opWipe: 6, opBackup: 6, opRestore: 5, opLose: 22, opRepeat: 24, opTimeout: 12, opSplit: 10, opMend: 6,
	opSlow: 16, opBreak: 10, opTarget: 5, opServerCrash: 6, opAssign: 1, opStrand: 60, opRestoreMember: 10, opRepeatTruncate: 10, opTakeOver: 6, opDisturbChange: 20, opRoom: 20, opVanish: 10,
}

// drawSetup returns the setup for a seed.
func drawSetup(seed uint64, rnd *rand.Rand) setup {
	s := setup{
		seed:       seed,
		storages:   []int{3, 3, 3, 3, 3, 4, 5, 5, 6, 7}[rnd.IntN(10)],
		servers:    []int{1, 2, 2, 2, 3, 3}[rnd.IntN(6)],
		clients:    1 + rnd.IntN(3),
		window:     []int{16, 16, 32, 64}[rnd.IntN(4)],
		length:     400 + rnd.IntN(1200),
		disaster:   rnd.IntN(30) == 0,
		reckless:   rnd.IntN(25) == 0,
		keep:       rnd.IntN(3) > 0,
		learners:   rnd.IntN(3) == 0,
		forced:     rnd.IntN(20) == 0,
		twins:      rnd.IntN(25) == 0,
		old:        rnd.IntN(8) == 0,
		shared:     rnd.IntN(2) == 0,
		target:     uint16(rnd.Uint32()),
		unanswered: []int{150, 300, 1 << 20, 1 << 20}[rnd.IntN(4)],
		weights:    ordinary,
	}
	often := []int{1, 1, 2, 4, 8}[rnd.IntN(5)]
	for o := range firstFault {
		s.weights[o] *= 8
	}
	for o := firstFault; o < ops; o++ {
		s.weights[o] = often * trouble[o] * []int{0, 0, 1, 1, 1, 3}[rnd.IntN(6)]
	}
	if s.learners {
		s.storages = max(s.storages, 4)
		s.weights[opDisturbChange], s.weights[opTarget] = often*150, often*10
	}
	if s.forced {
		s.disaster, s.reckless = false, true
		s.weights[opRecover] = often * 200
	}
	if s.old {
		s.disaster, s.reckless, s.forced, s.twins, s.shared = false, false, false, false, false
		s.servers = max(s.servers, 2)
		s.weights[opRecover], s.weights[opMetadata] = 0, often*60
	}
	if s.shared {
		s.servers = max(s.servers, 2)
		s.weights[opAssign] *= 10
	} else {
		s.weights[opVanish] = 0
	}
	s.weights[opRaise] = []int{0, 0, 100, 600}[rnd.IntN(4)]
	if s.disaster {
		s.weights[opBackup], s.weights[opRestore] = 80, 80
	}
	s.weights[opDeliver] = s.weights[opDeliver] * (3 + rnd.IntN(8)) / 4
	s.weights[opSync] = s.weights[opSync] * (1 + rnd.IntN(4)) / 3
	for o, n := range s.weights {
		s.total += n
		if op(o) < firstFault {
			s.quiet += n
		}
	}
	return s
}

// phase is the length of a phase in actions. In one of three phases nothing breaks. So
// there is something to break in the next ones.
const phase = 90

// draw draws the i-th action.
func (s *setup) draw(i int, rnd *rand.Rand) action {
	r := rnd.Uint64()
	if i%phase == 0 && i/phase%3 == 0 {
		return action{op: opMend}
	}
	total := s.total
	if i/phase%3 == 0 {
		total = s.quiet
	}
	n := int(r>>32) % total
	o := op(0)
	for n >= s.weights[o] {
		n -= s.weights[o]
		o++
	}
	return action{op: o, a: uint16(r), b: uint16(r >> 16)}
}
