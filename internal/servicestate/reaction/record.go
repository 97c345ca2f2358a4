// Package reaction has the records with which the reactions of a service keep their state in the log, and finds them again.
// Services and the operator's tools share it. Package applier/service/internal/reacting/reactor says how they work together.
//
// All records are transactions of one kind, whose data is a [Record] as JSON. Their business keys make each of them commit
// once. Every view of the service stores these keys in order, so it is an index of the records:
//
//	waltz.claim:SERVICE:REACTION:PARTITION:NUMBER            who runs a lane, and up to where all is settled
//	waltz.done:SERVICE:REACTION:PARTITION:ID:STAMP           the outcome for a cause; mostly a transaction of the service's own
//	waltz.aside:SERVICE:REACTION:PARTITION:ID:STAMP:ROUND    the cause is set aside
//	waltz.ask:SERVICE:REACTION:PARTITION:TIME                an operator's request, with its time in microseconds
//	waltz.clock:SERVICE:STEP:NEXT:UNIQUE                     a reading of the clocks, before the transaction NEXT
//	waltz.due:SERVICE:REACTION:PARTITION:WHAT                a timer, an instant or a row of a fan-out is due; this is a cause
//	waltz.schedule:SERVICE:REACTION:PARTITION:NUMBER         the expression of a schedule, and since when it applies
//	waltz.ask:SERVICE::held:LOG:                             the reactions wait in the restored log with the ID LOG; in each partition
//	waltz.ask:SERVICE::released:LOG:TIME                     an operator has ended that wait; in each partition
//	waltz.ask:SERVICE::described:REACTION:NUMBER             the field that has the subjects of tasks; in the first partition of a set
//	waltz.ask:SERVICE::switch:REACTION:STEP:TIME             an operator has paused or resumed a reaction; in each partition
//	waltz.ask:SERVICE::switch:REACTION:paused:TIME:resume    the command resume has paused a timer; in each partition
//	waltz.ask:SERVICE::adopted:REACTION:FIRST                the reaction has moved here, and its keys name the service FIRST; in each partition
//
// PARTITION, ID and STAMP are those of the cause. ID, NUMBER, ROUND, TIME and NEXT have 16 hexadecimal digits. The outcome of a follow-up can
// be in any partition. All else is in the partition of the cause.
//
// The log forgets nothing, so no record has the text of an error or of a decline. These may name people.
package reaction

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/base/txn"
)

// Kind is the name of the records' kind.
const Kind = "waltz.reaction"

// Header is the header of that kind.
const Header txn.Header = 1346089535

// Step says what a record stands for. The texts are stored.
type Step string

// The steps.
const (
	Claimed   Step = "claimed"
	Done      Step = "done" // an effect without a result
	Declined  Step = "declined"
	Discarded Step = "discarded"
	SetAside  Step = "set_aside"
	Retry     Step = "retry"   // an operator asks for one more attempt
	Discard   Step = "discard" // an operator gives up
	Probed    Step = "probed"  // only its timestamp matters
	Clocked   Step = "clocked"
	BecameDue Step = "due"
	Scheduled Step = "scheduled"
	Held      Step = "held"      // the log was restored, and the service's reactions wait
	Released  Step = "released"  // an operator lets them run
	Described Step = "described" // where the subjects of tasks are
	Lost      Step = "lost"      // the log has lost its tail: see [Losses]
	Accepted  Step = "accepted"  // an operator has dealt with that
	Paused    Step = "paused"    // an operator stops a lane: see [Switch]
	Resumed   Step = "resumed"
	Adopted   Step = "adopted"  // see [Adoptions]
	Draining  Step = "draining" // the calls for the causes in Only still run: see [Call]; the record has no key
	Yield     Step = "yield"    // a starting instance needs the next claim of a subscription; the record has no key
)

// Record is the data of a record. Readers leave out steps and fields that they don't know.
type Record struct {
	Step     Step   `json:"step"`
	Service  string `json:"service"`
	Reaction string `json:"reaction"`
	// Cause is there if the record is about one task.
	Cause *Position `json:"cause,omitempty"`
	Claim *Claim    `json:"claim,omitempty"`
	// Range has the causes that a Retry or a Discard is for, if they were set aside before it.
	Range *Range `json:"range,omitempty"`
	// Only has the causes of a Retry instead of Range, in their order. Earlier releases ignore such a request.
	Only []txn.ID `json:"only,omitempty"`
	// Stable must be set with Range if the lane has stable keys. See [Stable].
	Stable bool `json:"-"`
	// ByOperator says that no instance has dead-lettered or discarded the task, so the lane's owner does not know.
	// Without Cause, the record only makes the owner look which tasks an operator has ended.
	ByOperator bool   `json:"by_operator,omitempty"`
	Clock      *Clock `json:"clock,omitempty"`

	Due      *Due          `json:"due,omitempty"`
	Schedule *Schedule     `json:"schedule,omitempty"`
	Subject  *SubjectField `json:"subject,omitempty"`

	// By is the task whose attempt commits the record, or nil.
	By *Task `json:"-"`
}

// Position is the place of a transaction.
type Position struct {
	Partition txn.Partition `json:"partition"`
	ID        txn.ID        `json:"id"`
}

// Range is a range of transactions in a partition, with both ends.
type Range struct {
	First txn.ID `json:"first"`
	Last  txn.ID `json:"last"`
}

// Claim is the state of a lane. The one with the highest number counts.
type Claim struct {
	Number  int64      `json:"number"`
	Owner   string     `json:"owner,omitempty"` // the instance that runs the lane; "": any may take it
	Header  txn.Header `json:"header"`          // of the causes
	Start   txn.ID     `json:"start"`           // the last transaction before the reaction existed
	Settled txn.ID     `json:"settled"`         // each cause up to here is done or set aside
	Log     string     `json:"log"`             // the ID of the log for which that is true

	FollowUp bool    `json:"follow_up,omitempty"` // its outcomes may be in any partition; older releases don't say
	Stable   *Stable `json:"stable,omitempty"`
	// StableMessages says from where the messages of a subscription have stable keys. An owner of 0.9.0 gives keys from
	// the position, and drops the field. So the next owner switches again, after all that the earlier one has delivered.
	StableMessages *Stable `json:"stable_messages,omitempty"`
	Crashes        Crashes `json:"crashes,omitzero"`
	// Source names what makes the lane's records with a [Due], such as a column of timers. It is ""
	// if the lane has none.
	Source string `json:"source,omitempty"`
	// Kinds are those of a subscription. Its Header is NoHeader, so earlier releases see no tasks.
	Kinds Kinds `json:"kinds,omitempty"`
	// Pace lets operators and standbys see that nobody runs the lane. Instances of earlier releases
	// drop it.
	Pace Pace `json:"pace,omitzero"`
	// Draining has the calls that earlier owners may still run. Instances of earlier releases drop it.
	Draining []Call `json:"draining,omitempty"`
	// By is the service that has made the claim. Earlier releases drop it, and run only their own service's lanes.
	By string `json:"by,omitempty"`

	ID txn.ID `json:"-"` // of its transaction; [Claim.Placed] sets it
}

// Call is an attempt that continues after its instance has given up the lane.
type Call struct {
	Task   txn.ID `json:"task"`    // its cause
	RestMS int64  `json:"rest_ms"` // from the claim until the attempt has ended
	// RenewMS is how often the instance appends a record with the step Draining, so that its death shows. Earlier
	// releases drop the field, and wait for RestMS.
	RenewMS int64 `json:"renew_ms,omitempty"`
}

// Pace has the options of a lane's owner, or without one, of the instance that has made the claim.
type Pace struct {
	DelayMS int64 `json:"delay_ms,omitempty"` // from a cause until its task is due
	LeaseMS int64 `json:"lease_ms"`           // while a task is due, the owner claims twice in this time

	// These show operators whether the owner makes progress. Earlier releases don't set them.
	TimeoutMS int64 `json:"timeout_ms,omitempty"` // of an attempt
	IdleMS    int64 `json:"idle_ms,omitempty"`    // since it has settled a task of the reaction, or taken one of its lanes
	Lagging   bool  `json:"lagging,omitempty"`    // its tables don't answer, or are far behind the log
	Attempts  int   `json:"attempts,omitempty"`   // after which a subscription's failing event needs an operator
}

// Crashes is what a lane remembers of owners that have died, to find a task that ends the process.
type Crashes struct {
	// Takeovers counts the owners that have died while Oldest was the oldest open task.
	Takeovers int    `json:"takeovers,omitempty"`
	Oldest    txn.ID `json:"oldest,omitempty"`
	// Running says that Task is the only one that the lane runs until its next claim.
	Running bool   `json:"running,omitempty"`
	Task    txn.ID `json:"task,omitempty"`
	// Strikes counts the owners that have died while Suspect was that task.
	Strikes int    `json:"strikes,omitempty"`
	Suspect txn.ID `json:"suspect,omitempty"`
}

// Excused is the count of takeovers in the claims of an owner that is stopping, and has subtracted its own end in
// advance. Earlier releases count at most one takeover after it, which starts no trial.
const Excused = -1

// Data returns the data of the record's transaction.
func (r *Record) Data() []byte {
	data, _ := json.Marshal(hide(*r)) // its types can't fail
	return data
}

// Parse reads the data of a transaction.
func Parse(data []byte) (Record, error) {
	var s stored
	if err := json.Unmarshal(data, &s); err != nil {
		return Record{}, fmt.Errorf("read a record of a reaction: %w", err)
	}
	return s.reveal(), nil
}

// MayBeByOperator is a quick test of a record's data for [Record.ByOperator].
func MayBeByOperator(data []byte) bool { return bytes.Contains(data, []byte(`"by_operator"`)) }

// Lane is one reaction to the transactions of one partition. Service is the service in which the reaction began.
type Lane struct {
	Service, Reaction string
	Partition         txn.Partition
}

// Task is what a reaction has to do for one cause.
type Task struct {
	Lane
	ID txn.ID
	// Stamp tells the cause from a transaction that has had its ID before the log was restored.
	Stamp txn.SessionID
}

const (
	claimPrefix    = "waltz.claim:"
	donePrefix     = "waltz.done:"
	asidePrefix    = "waltz.aside:"
	askPrefix      = "waltz.ask:"
	clockPrefix    = "waltz.clock:"
	duePrefix      = "waltz.due:"
	schedulePrefix = "waltz.schedule:"
	// beyond sorts after every character of a key.
	beyond = "~"
)

// Reserved reports whether a business key is one of a reaction.
func Reserved(key string) bool {
	switch key[:strings.IndexByte(key, ':')+1] {
	case claimPrefix, donePrefix, asidePrefix, askPrefix, clockPrefix, duePrefix, schedulePrefix:
		return true
	}
	return false
}

// IsOutcome reports whether a business key is that of an outcome.
func IsOutcome(key string) bool { return strings.HasPrefix(key, donePrefix) }

// TaskOf returns the task whose outcome has an idempotency key.
func TaskOf(key string) (_ Task, isOutcome bool) {
	if !IsOutcome(key) {
		return Task{}, false
	}
	t, _, ok := parseKey(key)
	return t, ok
}

// CauseOf returns the cause of an outcome, from the outcome's idempotency key. It returns false for
// any other key.
func CauseOf(key string) (Position, bool) {
	t, isOutcome := TaskOf(key)
	return Position{Partition: t.Partition, ID: t.ID}, isOutcome
}

var names = regexp.MustCompile(`^[A-Za-z0-9._-]{1,64}$`)

// ValidName reports whether a text can be the name of a reaction.
func ValidName(name string) bool { return names.MatchString(name) }

func (l Lane) prefix(of string) string {
	return of + l.Service + ":" + l.Reaction + ":" + strconv.Itoa(int(l.Partition)) + ":"
}

func (l Lane) key(of string, n int64) string {
	digits := strconv.FormatInt(n, 16)
	return l.prefix(of) + "0000000000000000"[len(digits):] + digits
}

// ClaimKey returns the business key of a claim.
func (l Lane) ClaimKey(number int64) string { return l.key(claimPrefix, number) }

// AskKey returns the business key of an operator's request.
func (l Lane) AskKey(at time.Time) string { return l.key(askPrefix, max(0, at.UnixMicro())) }

// DoneKey returns the business key of the outcome.
func (t Task) DoneKey() string {
	return t.key(donePrefix, int64(t.ID)) + ":" + strconv.FormatUint(uint64(t.Stamp), 16)
}

// AsideKey returns the business key of the record that sets the task aside. round counts the retries before it.
func (t Task) AsideKey(round int) string {
	return fmt.Sprintf("%s:%x:%016x", t.key(asidePrefix, int64(t.ID)), uint64(t.Stamp), round)
}

// parseKey reads a key of DoneKey or AsideKey.
func parseKey(key string) (t Task, round int, ok bool) {
	parts := strings.Split(key, ":")
	if len(parts) != 6 && len(parts) != 7 {
		return t, 0, false
	}
	ok = true
	number := func(part, base, bits int) uint64 {
		n, err := strconv.ParseUint(parts[part], base, bits)
		ok = ok && err == nil
		return n
	}
	t = Task{Lane{parts[1], parts[2], txn.Partition(number(3, 10, 31))}, txn.ID(number(4, 16, 63)), txn.SessionID(number(5, 16, 64))}
	if len(parts) == 7 {
		round = int(number(6, 16, 31))
	}
	return t, round, ok && ValidName(t.Reaction)
}
