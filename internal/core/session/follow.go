package session

import (
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/quorum"
)

// replica is what the leader knows about one replica.
type replica struct {
	storage string
	step    step
	promise Promise  // its last answer to Open
	last    txn.ID   // last record that it has on disk
	goal    txn.ID   // its log must end here before it is installed
	floor   txn.ID   // its log must reach this before it counts (rule 4)
	next    Identity // with which the unanswered ChangeM records it as installed, or 0
	known   Identity // with which M records it as installed in this session, or 0
	near    bool     // newcomers only: the last copy reached what was committed when it was sent
	again   bool     // it had failed, and is being opened again
	waits   *Told    // set if it has promised an unknown session, and is opened after the others
	why     error    // why it can't take part or has no vote

	start    txn.ID // the start that it has on disk
	revision int    // of the setting that it has on disk
	trimming bool   // a Trim is unanswered
}

// step is how far a replica has come. The code compares steps, so their order matters.
type step uint8

const (
	away     step = iota // nothing is under way: it has failed, or is not used yet
	unfit                // it has answered, but can't take part
	asked                // it was asked what it has promised
	opening              // Open was sent
	promised             // it has promised, and waits for the choice or is not in the target
	truncating
	skipping // it is told to continue at the local start
	copying
	learned // a newcomer that has its copy and waits for the others
	installingReplica
	taking  // it takes appends, but does not count yet
	counted // M records that it has installed the session, so it counts
)

// asks reports whether the replica has not answered Open yet.
func (s step) asks() bool { return s == asked || s == opening }

func (l *Leader) replica(storage string) *replica {
	for _, r := range l.replicas {
		if r.storage == storage {
			return r
		}
	}
	return nil
}

// bound returns the replica of a storage that has answered. It returns nil if the replica
// is not at the given step, or if the answer is from before it was last opened (rule 3).
func (l *Leader) bound(storage string, from Identity, at step) *replica {
	r := l.replica(storage)
	if r == nil || r.step != at || !r.is(from) {
		return nil
	}
	return r
}

// is reports whether an answer has the incarnation and start with which the replica was
// last opened (rule 3).
func (r *replica) is(from Identity) bool {
	return r.promise.Replica == from
}

// openReplica begins with a replica. It asks what the replica has promised, unless that is
// known already, and then sends Open.
func (l *Leader) openReplica(r *replica) {
	*r = replica{storage: r.storage, step: asked, last: txn.None, next: r.next, known: r.known}
	if i := slices.IndexFunc(l.told, func(t Told) bool { return t.Storage == r.storage }); i >= 0 {
		l.openAsked(r, l.told[i])
		return
	}
	l.emit(SendAsk{Storage: r.storage, Message: Ask(l.partition)})
}

func (l *Leader) retry(storage string) {
	if l.phase < claiming {
		l.unanswered++
		l.emit(SendAsk{Storage: storage, Message: Ask(l.partition)})
		return
	}
	if r := l.replica(storage); r != nil && r.step <= unfit && l.wanted(storage) {
		l.openReplica(r)
		r.again = true
	}
}

// failed stops using a replica until the next Retry. If the replica refused because it has
// promised a higher session, this session is over.
func (l *Leader) failed(e Failed) {
	if l.phase < claiming {
		l.unanswered--
		l.loadWhenAnswered()
		return
	}
	r := l.replica(e.Storage)
	if r == nil {
		return
	}
	if why, _ := Refused(e.Err); why == Fenced {
		l.end(fmt.Errorf("%w: %w", ErrFenced, e.Err))
		return
	}
	r.step, r.near = away, false
	if l.source == r && l.phase < open {
		l.end(fmt.Errorf("%w: storage %s: %w", ErrSourceLost, r.storage, e.Err))
	}
}

// promised handles a promise. Before the choice it may be a vote. Afterwards the replica is
// brought in.
func (l *Leader) promised(e Promised) {
	r := l.replica(e.Storage)
	if r == nil || r.step != opening || e.Promise.Promised != l.session {
		return
	}
	if l.sole(r) && (e.Promise.Last < l.committed || e.Promise.Installed < l.session) {
		l.end(fmt.Errorf("%w: storage %s ends at %d, and %d was committed", ErrRolledBack, r.storage, e.Promise.Last, l.committed))
		return
	}
	r.promise, r.last, r.step = e.Promise, e.Promise.Last, promised
	r.start = e.Promise.Start
	r.floor = l.committed // None until the session is open
	l.judge(r)
	if l.phase == choosing {
		l.choose()
	} else {
		l.bringIn(r)
	}
	l.openWaiting()
}

// sole reports whether a replica is the only member of the open session. No other one can give it
// what it has lost.
func (l *Leader) sole(r *replica) bool {
	return l.phase == open && len(l.m.Members) == 1 && l.m.Members[0].Storage == r.storage
}

// choose chooses the session's log as soon as a majority of the members has voted. It is
// the log with the greatest (installed, last ID). The log of a new partition is empty (step
// 3).
func (l *Leader) choose() {
	var votes []*replica
	for _, r := range l.replicas {
		if l.votes(r) {
			votes = append(votes, r)
		}
	}
	if len(l.m.Members) > 0 && !quorum.Reached(len(votes), len(l.m.Members)) {
		l.giveUpIfAllAnswered()
		return
	}
	for _, r := range votes {
		if l.source == nil || better(r.promise, l.source.promise) {
			l.source = r
		}
	}
	if l.source != nil {
		l.high, l.logMap = l.source.promise.Last, Map(l.source.promise.Map).Clone()
		l.learnStart(l.source.start)
	}
	switch {
	case l.m.ReachesStart(Promise{Last: l.high, Map: l.logMap}):
	case l.trusted && l.source != nil:
		// A failover has set the replica back, and then the old session has written its start into M.
		l.retention.start = l.source.start
	default:
		l.end(fmt.Errorf("%w: %w: the best log ends at %d, and lacks transactions that were trimmed below %d", ErrNoMajority, ErrWiped, l.high, l.m.Start))
		return
	}
	l.last, l.phase = l.high, installing
	for _, r := range l.replicas {
		l.bringIn(r)
	}
	l.giveUpIfAllAnswered()
}

func better(a, b Promise) bool {
	if a.Installed != b.Installed {
		return a.Installed > b.Installed
	}
	return a.Last > b.Last
}

// bringIn prepares a replica that has promised for its installation. It cuts the records
// that are not in the chosen log, and then copies the missing ones (step 4). A replica that
// had installed this session before it was opened again keeps its log, and gets what it
// lacks as appends. If only the connection had broken, it counts at once.
func (l *Leader) bringIn(r *replica) {
	switch {
	case r.step != promised:
		return
	case l.newcomer(r.storage):
		r.goal = l.committed
	case !slices.Contains(l.targets(), r.storage):
		return
	case r.promise.Installed < l.session:
		r.goal = max(l.high, r.floor)
	default:
		l.resume(r)
		return
	}
	agreed := Agreement(l.logMap, r.goal, r.promise.Map, r.promise.Last)
	if agreed < r.promise.Committed {
		l.reject(r, givenUp(r.promise, agreed))
		return
	}
	l.learnStart(r.start)
	if agreed < r.promise.Last {
		r.step, r.last = truncating, agreed
		l.emit(SendTruncate{Storage: r.storage, Message: Truncate{
			Partition: l.partition, Session: l.session, Replica: r.promise.Replica, Last: agreed,
		}})
		return
	}
	l.copyTo(r)
}

// resume continues with a replica that had installed this session before it was opened again.
func (l *Leader) resume(r *replica) {
	switch {
	case l.belowStart(r):
		l.skip(r)
	case r.returned():
		r.step = counted
		l.emit(Ready{Storage: r.storage, Replica: r.promise.Replica, Last: r.last})
		l.commit()
		l.trim(r)
	default:
		l.install(r)
	}
}

func (l *Leader) truncated(e Truncated) {
	if r := l.bound(e.Storage, e.Replica, truncating); r != nil {
		l.copyTo(r)
	}
}

func (l *Leader) copied(e Copied) {
	r := l.bound(e.Storage, e.Replica, copying)
	if r == nil || e.Last <= r.last || e.Last > r.goal {
		return
	}
	r.last = e.Last
	if l.newcomer(r.storage) {
		l.learn(r)
		return
	}
	l.copyTo(r)
}

// copyTo copies the missing records to a replica. If none is missing, it installs the
// replica. A newcomer is not installed but waits for the next session.
func (l *Leader) copyTo(r *replica) {
	if !l.wanted(r.storage) {
		r.step, r.near = away, false // the target has changed in the meantime
		return
	}
	if l.belowStart(r) {
		l.skip(r)
		return
	}
	if r.last >= r.goal {
		if l.newcomer(r.storage) {
			l.learn(r)
			return
		}
		l.install(r)
		return
	}
	from := l.copySource(r)
	if from == "" {
		l.reject(r, ErrNoSource)
		return
	}
	r.step = copying
	l.emit(SendCopy{
		Storage: r.storage, From: from, First: r.last + 1, Last: r.goal,
		Message: Copy{
			Partition: l.partition, Session: l.session, Replica: r.promise.Replica,
			PrevID: r.last, PrevStamp: l.logMap.StampAt(r.last),
		},
	})
	l.trim(r)
}

// copySource returns a storage that has the log up to r.goal, or "" if there is none.
func (l *Leader) copySource(r *replica) string {
	if l.phase < open {
		return l.source.storage
	}
	for _, other := range l.replicas {
		if other != r && other.step == counted && other.last >= r.goal {
			return other.storage
		}
	}
	return ""
}

func (l *Leader) install(r *replica) {
	r.step = installingReplica
	l.emit(SendInstall{Storage: r.storage, Message: Install{
		Partition: l.partition, Session: l.session, Replica: r.promise.Replica, Last: r.last,
	}})
}

// installed handles the answer to Install. The replica takes appends from now on. It counts
// only after M records it (rule 5).
func (l *Leader) installed(e Installed) {
	r := l.bound(e.Storage, e.Replica, installingReplica)
	if r == nil {
		return
	}
	r.step = taking
	switch l.phase {
	case installing:
		l.record()
	case open:
		l.emit(Ready{Storage: r.storage, Replica: r.promise.Replica, Last: r.last})
		l.trim(r)
		l.recordReturned()
	}
}

// returned reports whether a replica is the one that M records for this session, and its
// process has not ended since. Then it still has its promise and its log, and nothing that M
// or the leader knows about it has changed. After a restart, M must be written again: the
// disk may have been set back, and another session may have opened that it has forgotten.
func (r *replica) returned() bool { return r.known == r.promise.Replica }

// record writes the new members into M as soon as a majority of them has installed the
// session (step 5). Nothing is appended before this has succeeded.
func (l *Leader) record() {
	have := 0
	for _, r := range l.replicas {
		if r.step == taking {
			have++
		}
	}
	if l.phase != installing || l.changing || !quorum.Reached(have, len(l.targets())) {
		return
	}
	next := l.m.Clone()
	next.Opened, next.Members, next.Claims = l.session, nil, []txn.SessionID{l.session}
	for _, storage := range l.targets() {
		next.Members = append(next.Members, l.asRecorded(l.asAnswered(storage)))
	}
	if next.Start > l.retention.start { // it is the start of a lost history; see choose
		next = next.startingAt(l.retention.start, l.logMap)
	}
	l.phase = recording
	l.change(next)
}

// asAnswered returns the entry in M for a new member that has not installed this session.
// The entry has the incarnation that answered, or is unchanged if the storage did not
// answer. So the member can vote in the next choice, and a newcomer can help the next
// session to open. The vote does no harm even if the disk was wiped, because a majority has
// installed this session and its logs win.
func (l *Leader) asAnswered(storage string) Member {
	m, ok := l.m.Member(storage)
	if !ok {
		m = Member{Storage: storage}
	}
	r := l.replica(storage)
	if r != nil && r.step >= promised && r.promise.Replica.Incarnation != m.Incarnation {
		m.Incarnation, m.Installed = r.promise.Replica.Incarnation, 0
	}
	return m
}

// asRecorded returns the entry in M for a member. The entry changes only if the member has
// installed this session and has what it needs to count (rules 4 and 5).
func (l *Leader) asRecorded(m Member) Member {
	if r := l.replica(m.Storage); r != nil && r.recordable() {
		r.next = r.promise.Replica
		m.Incarnation, m.Installed = r.promise.Replica.Incarnation, l.session
	}
	return m
}

// recordable reports whether M may record that the replica has installed the session. For
// that, its log must also have everything that was committed when the replica was opened
// (rules 4 and 5).
func (r *replica) recordable() bool { return r.step == taking && r.last >= r.floor }

// opened begins to accept appends (step 6).
func (l *Leader) opened() {
	l.phase, l.committed = open, l.high
	l.emit(Opened{High: l.high, HighStamp: l.logMap.StampAt(l.high)})
	for _, r := range l.replicas {
		if r.step == taking {
			l.emit(Ready{Storage: r.storage, Replica: r.promise.Replica, Last: r.last})
		}
	}
	l.count()
	l.settled()
}

// count is called after a change of M. Every replica that this change has recorded counts
// from now on. A replica that was restarted in the meantime must be recorded again (rule 3).
func (l *Leader) count() {
	for _, r := range l.replicas {
		if r.next.Incarnation != 0 {
			r.known, r.next = r.next, Identity{}
		}
		if r.step == taking && r.returned() {
			r.step = counted
		}
	}
	l.commit()
}

// recordReturned records in M the replicas that have come back, or came late, and now have
// what they need to count (rules 3 to 5).
func (l *Leader) recordReturned() {
	if l.phase != open || l.changing || !slices.ContainsFunc(l.replicas, (*replica).recordable) {
		return
	}
	next := l.m.Clone()
	for i, m := range next.Members {
		next.Members[i] = l.asRecorded(m)
	}
	l.change(next)
}
