// Package grey simulates failures that kill nothing, and checks that partitions make progress in
// spite of them. It runs the real rules of package assign, tick by tick, and models the network, the
// metadata and the store sessions around them. A seed determines the whole schedule.
//
// Package sim checks that no change of the owner breaks the log. This package checks that the right
// changes happen in time, and no others.
package grey

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/assign"
	"github.com/waltz-log/waltz/metadata"
)

// Times, in ticks.
const (
	second     = assign.TicksPerSecond
	probeEvery = 2
	sessionMax = 6 * second // after which the metadata forgets the entry of a silent server
	// soloMax is how long a partition may pause after one fault of a calm cluster. Clients need up
	// to a second more.
	soloMax = 3 * second
	// severalMax is the same for any combination of faults, which may need an entry to vanish first.
	severalMax = sessionMax + 3*second
	// calmAfter is when all probations are over.
	calmAfter = 32 * second
)

type server struct {
	metadata.Server
	faults
	peers    map[string]*assign.Contact
	storages []assign.Contact
	entry    *metadata.ServerEntry // nil if the metadata has none
	quiet    int                   // ticks since it last reached the metadata
	seen     int                   // world.changes when it last looked at the metadata
	write    *write                // on its way to the metadata
}

// faults are those of one server.
type faults struct {
	dead, frozen bool
	busy         bool // it runs in only some ticks
	deaf         bool // its port drops packets, but its own connections work
	refused      bool // the storages don't accept its certificate
	peerCuts     uint // a bit for each server that its connections don't reach
	storageCuts  uint // the same for the storages
}

func (f faults) String() string {
	all := strings.Fields(strings.Trim(fmt.Sprintf("%+v", plain(f)), "{}"))
	return fmt.Sprint(slices.DeleteFunc(all, func(s string) bool { return strings.HasSuffix(s, ":false") || strings.HasSuffix(s, ":0") }))
}

// plain is faults without its String method.
type plain faults

type write struct {
	assignment metadata.Assignment
	version    int
}

type storage struct {
	down bool
	sync int // ticks for one write
}

type world struct {
	rnd      *rand.Rand
	now      int
	servers  []*server
	storages []storage
	replicas [][]int    // by partition
	names    [][]string // the same by name
	halted   int        // ticks for which the whole machine still stands still

	assignment metadata.Assignment
	version    int
	changes    int   // counts all that may change a decision
	writing    []int // by partition: ticks that the append in flight has waited for the disks
	committed  []int // by partition: tick of the last commit
	story      []string
}

// Run runs the schedule of a seed. The error tells what has happened.
func Run(seed uint64) error {
	w := newWorld(seed)
	for _, phase := range []func() error{w.calm, w.busyMachine, w.oneFault, w.severalFaults, w.severalFaults, w.calm} {
		if err := phase(); err != nil {
			return fmt.Errorf("seed %d, tick %d: %w\nreplicas: %v\n%s\n%+v", seed, w.now, err, w.replicas, w.story, w.assignment.Partitions)
		}
	}
	return nil
}

func newWorld(seed uint64) *world {
	w := &world{rnd: rand.New(rand.NewPCG(seed, 0x67726579))}
	w.storages = make([]storage, 3+w.rnd.IntN(3))
	for i := range 2 + w.rnd.IntN(4) {
		name := string(rune('a' + i))
		w.servers = append(w.servers, &server{Server: metadata.Server{Name: name, Address: name + ":1"}, faults: faults{dead: true}})
	}
	for range len(w.servers) + w.rnd.IntN(3) {
		replicas := w.rnd.Perm(len(w.storages))[:3]
		w.replicas = append(w.replicas, replicas)
		w.names = append(w.names, []string{storageName(replicas[0]), storageName(replicas[1]), storageName(replicas[2])})
	}
	w.writing, w.committed = make([]int, len(w.replicas)), make([]int, len(w.replicas))
	return w
}

func storageName(i int) string { return [...]string{"s0", "s1", "s2", "s3", "s4"}[i] }

// set changes the faults of a server. One that was dead starts as a new process.
func (w *world) set(s *server, f faults) {
	if s.dead && !f.dead {
		s.peers, s.write = map[string]*assign.Contact{}, nil
		s.storages = slices.Repeat([]assign.Contact{assign.StorageContact()}, len(w.storages))
	}
	if s.faults != f {
		w.story = append(w.story, fmt.Sprintf("tick %d: %s %s\n", w.now, s.Name, f))
	}
	s.faults = f
	w.changes++
}

func (w *world) repair() {
	for _, s := range w.servers {
		w.set(s, faults{})
	}
	clear(w.storages)
}

func (w *world) run(ticks int) {
	for range ticks {
		w.now++
		if w.halted > 0 {
			w.halted--
			continue
		}
		for _, i := range w.rnd.Perm(len(w.servers)) {
			w.step(w.servers[i])
		}
		for p := range w.replicas {
			w.append(p)
		}
	}
}

// step is one tick of a server.
func (w *world) step(s *server) {
	if s.dead || s.frozen {
		if s.quiet++; s.quiet > sessionMax && s.entry != nil {
			s.entry = nil
			w.changes++
		}
		return
	}
	if s.busy && w.now%4 != 0 {
		return
	}
	s.quiet = 0
	if s.write != nil && s.write.version == w.version {
		w.assignment, w.version = s.write.assignment, w.version+1
		w.changes++
	}
	s.write = nil
	if r := w.probe(s); s.entry == nil || !maps.Equal(r.Storages, s.entry.Report.Storages) || !maps.Equal(r.Servers, s.entry.Report.Servers) {
		s.entry = &metadata.ServerEntry{Server: s.Server, Report: r}
		w.changes++
	}
	if s.seen != w.changes {
		s.seen = w.changes
		w.control(s)
	}
}

func (w *world) reaches(s *server, storage int) bool {
	return !w.storages[storage].down && !s.refused && s.storageCuts>>storage&1 == 0
}

// probe asks storages and servers, and returns the report. A slow disk answers at once.
func (w *world) probe(s *server) *metadata.Report {
	r := &metadata.Report{Version: metadata.ReportVersion, Storages: map[string]metadata.Reach{}, Servers: map[string]metadata.Reach{}}
	due := w.now%probeEvery == 0
	for i := range s.storages {
		c := &s.storages[i]
		if c.Tick(); due && w.reaches(s, i) {
			c.Answered()
		}
		r.Storages[storageName(i)] = c.Reach()
	}
	for i, other := range w.servers {
		if other == s {
			continue
		}
		if s.peers[other.Name] == nil {
			fresh := assign.ServerContact()
			s.peers[other.Name] = &fresh
		}
		c := s.peers[other.Name]
		switch c.Tick(); {
		case !due || other.frozen || other.deaf || s.peerCuts>>i&1 == 1 || other.busy && w.now%8 != 0:
		case other.dead:
			c.Ended()
		default:
			c.Answered()
		}
		if other.entry != nil && c.Reach() != metadata.ReachSound {
			r.Servers[other.Name] = c.Reach()
		}
	}
	return r
}

// control sends the next assignment, if the server is the controller. It arrives a tick later.
func (w *world) control(s *server) {
	var entries []metadata.ServerEntry
	var servers []metadata.Server
	for _, other := range w.servers {
		if other.entry != nil {
			entries, servers = append(entries, *other.entry), append(servers, other.Server)
		}
	}
	deserted := func(address string) bool {
		i := address[0] - 'a'
		return w.servers[i].dead && s.peerCuts>>i&1 == 0
	}
	living := assign.Living(s.Server, servers, w.assignment, deserted, func(string) ([]txn.Partition, bool) { return nil, false })
	if assign.Assess(living, entries, nil); !assign.Controls(s.Server, living) {
		return
	}
	assign.Assess(living, entries, w.names)
	if next, changed := assign.Next(w.assignment, len(w.replicas), living); changed {
		s.write = &write{next, w.version}
	}
}

// syncTime returns how long a server waits for a majority of a partition's disks. It returns false
// if the server can't commit, or if clients don't reach it.
func (w *world) syncTime(s *server, p int) (int, bool) {
	var times []int
	for _, i := range w.replicas[p] {
		if w.reaches(s, i) {
			times = append(times, w.storages[i].sync)
		}
	}
	if s.dead || s.frozen || s.deaf || len(times) < 2 {
		return 0, false
	}
	slices.Sort(times)
	return times[1], true
}

// append lets a client append to a partition.
func (w *world) append(p int) {
	if p >= len(w.assignment.Partitions) {
		return
	}
	owner := w.servers[w.assignment.Partitions[p].Server[0]-'a']
	takes, ok := w.syncTime(owner, p)
	if w.writing[p]++; !ok {
		w.writing[p] = 0
	} else if w.writing[p] > takes {
		w.writing[p], w.committed[p] = 0, w.now
	}
}

// progress lets time pass. Then each partition that a sound server could serve must commit.
func (w *world) progress(within int) error {
	w.run(within)
	since := w.now
	w.run(1 + slices.MaxFunc(w.storages, func(a, b storage) int { return a.sync - b.sync }).sync)
	for p := range w.replicas {
		for i, s := range w.servers {
			if _, could := w.syncTime(s, p); could && w.sound(i) && w.committed[p] <= since {
				return fmt.Errorf("partition %d makes no progress after %d ticks, although %s could serve it", p, within, s.Name)
			}
		}
	}
	return nil
}

// sound reports whether a server has no fault, and all others that run can reach it.
func (w *world) sound(i int) bool {
	return w.servers[i].faults == faults{} && !slices.ContainsFunc(w.servers, func(s *server) bool { return s.peerCuts>>i&1 == 1 })
}

// still lets time pass, in which nothing may move.
func (w *world) still(ticks int, when string) error {
	before := w.assignment.Partitions
	if w.run(ticks); !reflect.DeepEqual(before, w.assignment.Partitions) {
		return fmt.Errorf("partitions move %s: they were %+v", when, before)
	}
	return nil
}

// calm repairs everything. Then each server must get its share.
func (w *world) calm() error {
	w.repair()
	if err := w.progress(severalMax); err != nil {
		return err
	}
	w.run(calmAfter)
	load := map[string]int{}
	for _, o := range w.assignment.Partitions {
		load[o.Server]++
	}
	if counts := slices.Sorted(maps.Values(load)); len(counts) < len(w.servers) || counts[len(counts)-1] > counts[0]+1 {
		return fmt.Errorf("the partitions are not shared evenly: %v", load)
	}
	return nil
}

// busyMachine makes servers and disks slow, and stops all processes at once for seconds.
func (w *world) busyMachine() error {
	defer w.repair()
	for range 3 {
		for _, s := range w.servers {
			w.set(s, faults{busy: w.rnd.IntN(2) == 0})
		}
		w.storages[w.rnd.IntN(len(w.storages))].sync = w.rnd.IntN(3 * second)
		w.halted = w.rnd.IntN(5 * second)
		if err := w.still(w.halted+3*second, "on a busy machine"); err != nil {
			return err
		}
	}
	return w.progress(0)
}

func (w *world) drawFault() faults {
	all := []faults{
		{dead: true},
		{frozen: true},
		{deaf: true},
		{refused: true},
		{peerCuts: w.rnd.Uint() % 32},
		{storageCuts: w.rnd.Uint() % 32},
		{peerCuts: 31, storageCuts: 31},
	}
	return all[w.rnd.IntN(len(all))]
}

// oneFault breaks one server of a calm cluster, and repairs it again and again for a moment.
func (w *world) oneFault() error {
	s, f := w.servers[w.rnd.IntN(len(w.servers))], w.drawFault()
	w.set(s, f)
	if err := w.progress(soloMax); err != nil || f.dead {
		return err
	}
	for range 3 {
		w.set(s, faults{})
		err := w.still(2*second, "to a server that has only just recovered")
		w.set(s, f)
		if err = errors.Join(err, w.still(3*second, "although the fault is the same as before")); err != nil {
			return err
		}
	}
	return nil
}

// severalFaults lets faults come and go, and then stay.
func (w *world) severalFaults() error {
	for range 2 + w.rnd.IntN(6) {
		switch s, i := w.servers[w.rnd.IntN(len(w.servers))], w.rnd.IntN(len(w.storages)); w.rnd.IntN(6) {
		case 0:
			w.storages[i] = storage{down: w.rnd.IntN(3) > 0, sync: w.rnd.IntN(2 * second)}
			w.story = append(w.story, fmt.Sprintf("tick %d: %s %+v\n", w.now, storageName(i), w.storages[i]))
		case 1, 2:
			w.set(s, faults{})
		default:
			w.set(s, w.drawFault())
		}
		w.run(w.rnd.IntN(3 * second))
	}
	if err := w.progress(severalMax); err != nil {
		return err
	}
	w.run(calmAfter)
	return w.still(5*second, "although nothing changes")
}
