package session

import (
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/quorum"
)

// Leader opens one session of a partition and then counts what is committed in it. It
// claims one session number and chooses one log. If that fails, the server needs a new
// Leader, which claims a new number (rule 2).
//
// A Leader goes through these phases, and can end in each of them:
//
//	asking → loading → claiming → choosing → installing → recording → open → ended
//
// Each replica also has steps of its own. It is asked and opened. When the log is chosen,
// the replica is truncated, copied to and installed. It counts as soon as M records it. A
// replica that failed begins again from the first step.
//
// The caller reports everything that happens with Step. While the session is open, it also
// calls Append for records that it sends, and Appended for the answers. A Leader is not
// safe for concurrent use.
type Leader struct {
	partition  txn.Partition
	generation int64

	phase      phase
	unasked    bool           // there are no storages to ask before the claim
	unanswered int            // before the claim: storages that have neither answered nor failed
	waited     bool           // the storages have had enough time to answer
	stuck      bool           // too few storages have answered, and the others have failed
	told       []Told         // the answers that came before the claim
	compared   int            // how many of these came before M was read
	m          PartitionState // as last read or written
	session    txn.SessionID
	replicas   []*replica
	trusted    bool           // TrustM was called
	keep       bool           // Keep was called
	prepared   []string       // the target that Keep named
	changing   bool           // a ChangeM or LoadM is unanswered
	reading    bool           // the unanswered request is a LoadM
	touched    bool           // M may have changed since that request was sent
	offered    bool           // Switchable was emitted for this target
	next       PartitionState // M as the last ChangeM writes it
	source     *replica       // the replica whose log was chosen; nil before the choice and if the partition is new
	high       txn.ID         // the end of the chosen log; docs/internals/replication.md calls it h
	logMap     Map            // map of the chosen log and of what was appended since
	retention  retention

	last      txn.ID   // last appended transaction
	committed txn.ID   // last committed transaction; valid when the session is open
	answered  []txn.ID // buffer for quorum.Committed
	out       []Output
}

type phase uint8

const (
	asking phase = iota
	loading
	claiming
	choosing
	installing
	recording
	open
	ended
)

// NewLeader begins an attempt to open a session, and returns the first outputs. The
// generation is that of the partition's assignment to this server. Storages must be all
// storages of the cluster, whether or not they have the partition. If there are none, the
// Leader claims a number first and asks only the members and the target afterwards.
func NewLeader(p txn.Partition, generation int64, storages []string) (*Leader, []Output) {
	l := &Leader{partition: p, generation: generation, high: txn.None, last: txn.None, committed: txn.None, unasked: len(storages) == 0}
	l.ask(storages)
	return l, l.out
}

// Keep makes the session open on the members that M has now, not on M's target. So no
// copy to new replicas delays the opening: they are copied to while appends go on. The
// exception is the prepared target, for which an earlier session emitted [Switchable]: if
// M still has that target, the session opens on it. Call Keep before the first Step.
func (l *Leader) Keep(prepared []string) { l.keep, l.prepared = true, slices.Clone(prepared) }

// TrustM says that M is in the same database as the only replica, so it is never an old copy. If the
// replica knows a session that M does not, a failover has lost the claim, and that session has never
// opened. Call TrustM before the first Step.
func (l *Leader) TrustM() { l.trusted = true }

// Session returns the claimed session number.
func (l *Leader) Session() txn.SessionID { return l.session }

// Committed returns the last transaction that a majority of members has on disk.
func (l *Leader) Committed() txn.ID { return l.committed }

// High returns the last ID of the chosen log, or [txn.None] before the choice.
func (l *Leader) High() txn.ID { return l.high }

// StampAt returns the stamp of a record in the session's log.
func (l *Leader) StampAt(id txn.ID) txn.SessionID { return l.logMap.StampAt(id) }

// Step handles one event and returns what the caller must do now. The returned slice is
// valid until the next call.
func (l *Leader) Step(e Event) []Output {
	l.out = l.out[:0]
	if l.phase == ended {
		return nil
	}
	switch e := e.(type) {
	case Told:
		l.handleTold(e)
	case Waited:
		l.waited = true
		l.loadWhenAnswered()
	case Loaded:
		l.loaded(e.M, e.Draw)
	case Changed:
		l.changed()
	case NotChanged:
		l.notChanged()
	case Promised:
		l.promised(e)
	case Truncated:
		l.truncated(e)
	case Copied:
		l.copied(e)
	case Installed:
		l.installed(e)
	case Failed:
		l.failed(e)
	case Retry:
		l.retry(e.Storage)
	case Touched:
		l.lookAgain()
	case Configure:
		l.configure(e)
	case Raise:
		l.raise(e.Start)
	case Trimmed:
		l.trimmed(e)
	case NotTrimmed:
		l.notTrimmed(e)
	}
	return l.out
}

func (l *Leader) emit(o Output) { l.out = append(l.out, o) }

func (l *Leader) end(err error) {
	if l.phase == ended {
		return
	}
	l.phase = ended
	l.emit(Ended{Err: err})
}

// loaded handles M as it was just read. Before the claim, it goes on to claim a number.
// Afterwards it finds out what somebody else changed in M.
func (l *Leader) loaded(m PartitionState, draw txn.SessionID) {
	switch {
	case m.Generation > l.generation:
		l.end(fmt.Errorf("%w: generation %d, ours is %d", ErrReassigned, m.Generation, l.generation))
	case l.phase == loading:
		l.consider(m, draw)
	case !l.reading:
	case !m.Gave(l.session):
		l.end(fmt.Errorf("%w: it has lost session %d, its last one is %d", ErrMetadataOld, l.session, m.Session))
	case m.Session != l.session:
		l.end(fmt.Errorf("%w: session %d was claimed", ErrFenced, m.Session))
	case l.phase < open && !m.same(l.m):
		l.end(ErrChanged) // the compare-and-set of step 5 would fail
	case l.phase < open:
		l.settled()
		l.record()
	default:
		l.m, l.offered = m, false // an operator changed M, for example its target
		for _, r := range l.replicas {
			r.next = Identity{}
		}
		l.settled()
	}
}

func (l *Leader) claim(m PartitionState, id txn.SessionID) {
	l.phase, l.session = claiming, id
	next := m.claim(id)
	next.Generation = l.generation
	l.change(next)
}

func (l *Leader) change(next PartitionState) {
	l.changing, l.next = true, next
	l.emit(ChangeM{M: next.Clone()})
}

func (l *Leader) changed() {
	if !l.changing || l.reading {
		return
	}
	l.changing, l.m = false, l.next
	switch l.phase {
	case claiming:
		l.openReplicas()
		l.settled()
	case recording:
		l.opened()
	case open:
		l.count()
		l.settled()
	}
}

// settled continues after an answer about M. There is at most one unanswered LoadM or
// ChangeM at a time.
func (l *Leader) settled() {
	l.changing, l.reading = false, false
	if l.phase == open { // before that, M may still have a start that the log has lost in a failover
		l.learnStart(l.m.Start)
	}
	l.trimReplicas()
	if l.touched {
		l.touched = false
		l.read()
		return
	}
	l.recordReturned()
	l.recordStart()
	l.followTarget()
}

// lookAgain reads M again, because somebody else may have changed it. While the session is
// being opened, the next compare-and-set would notice a change too (rule 1). But there may
// never be one: the attempt may be waiting for members that an operator has given up.
func (l *Leader) lookAgain() {
	switch {
	case l.phase <= loading: // M will be read anyway
	case l.changing:
		l.touched = true
	default:
		l.read()
	}
}

func (l *Leader) read() {
	l.changing, l.reading = true, true
	l.emit(LoadM{})
}

// notChanged handles a failed compare-and-set. While the session is being opened, the
// attempt ends: somebody else changed M, or our own change succeeded and the answer was
// lost (steps 1 and 5). An open session reads M again, since an operator's change must not
// end it.
func (l *Leader) notChanged() {
	if l.phase == open {
		l.read()
		return
	}
	l.end(ErrChanged)
}

// openReplicas begins with all replicas of the members and the target. It takes them from
// the M that the claim wrote (rule 1).
func (l *Leader) openReplicas() {
	l.phase = choosing
	l.learnStart(l.m.Start)
	for _, storage := range l.m.Replicas() {
		l.replicas = append(l.replicas, &replica{storage: storage, step: asked})
	}
	for _, r := range l.replicas {
		if l.phase == ended {
			return
		}
		l.openReplica(r)
	}
	l.told = nil
}

// Append tells the Leader that records first to last are about to be sent to the replicas.
// It returns an error if the session is not open, or if first is not the next ID.
func (l *Leader) Append(first, last txn.ID) error {
	if l.phase != open || first != l.last+1 || last < first {
		return fmt.Errorf("append %d to %d to partition %d in session %d: the log ends at %d (open: %t)",
			first, last, l.partition, l.session, l.last, l.phase == open)
	}
	l.logMap = l.logMap.Extend(l.session, first)
	l.last = last
	return nil
}

// Appended handles a storage's answer to an append. It may raise [Leader.Committed].
// Answers from before the replica was last opened are ignored (rule 3). Appended returns
// outputs only if a replica has just caught up, or can be trimmed further. Step can raise Committed too, when such a
// replica begins to count.
func (l *Leader) Appended(storage string, a Appended) []Output {
	r := l.replica(storage)
	if l.phase != open || r == nil || !r.is(a.Replica) || r.step < taking || a.Last > l.last {
		return nil
	}
	r.last = max(r.last, a.Last)
	l.out = l.out[:0]
	l.trim(r)
	if r.step == counted {
		l.commit()
	} else {
		l.recordReturned()
	}
	return l.out
}

// commit raises the commit point to what a majority of members has on disk. Members that
// don't count now are taken as having nothing.
func (l *Leader) commit() {
	l.answered = l.answered[:0]
	for _, m := range l.m.Members {
		id := txn.None
		if r := l.replica(m.Storage); r != nil && r.step == counted {
			id = r.last
		}
		l.answered = append(l.answered, id)
	}
	l.committed = max(l.committed, quorum.Committed(l.answered))
}

// Alive reports whether the session can go on without the replicas that have failed. For
// that, a majority of the members must take part, or may still do so because they were
// asked for the first time and have not answered yet. While the session is being opened,
// the same holds for the target. A replica that has failed counts again only after it has
// answered. Before the log is chosen, an answer of a member counts only if it is a vote.
func (l *Leader) Alive() bool {
	if l.phase < choosing {
		return !l.stuck
	}
	members := l.m.MemberNames()
	membersAlive := quorum.Reached(l.alive(members, l.phase == choosing), len(members))
	if l.phase >= open {
		return membersAlive
	}
	// When the log is chosen, the old members are no longer needed.
	chosen := l.phase > choosing || len(members) == 0
	targets := l.targets()
	return quorum.Reached(l.alive(targets, false), len(targets)) && (chosen || membersAlive)
}

// Majority reports whether a majority of the session's members fulfils a condition.
func (l *Leader) Majority(fulfils func(storage string) bool) bool {
	have := 0
	for _, m := range l.m.Members {
		if fulfils(m.Storage) {
			have++
		}
	}
	return quorum.Reached(have, len(l.m.Members))
}

// alive counts the storages that take part, or were asked for the first time and have not
// answered yet. If voting is set, an answer counts only if it is a vote, and a replica that
// must wait for a majority of the others does not count (see openAsked).
func (l *Leader) alive(storages []string, voting bool) int {
	have := 0
	for _, storage := range storages {
		r := l.replica(storage)
		switch {
		case r == nil:
		case r.step.asks() && !r.again && (!voting || r.waits == nil), !voting && r.step > opening, voting && l.votes(r):
			have++
		}
	}
	return have
}
