package session_test

import (
	"reflect"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
)

// address has the fields that every message after Open has.
type address struct {
	partition txn.Partition
	session   txn.SessionID
	replica   session.Identity
}

// afterOpen has every message that a server sends after Open, by the method that checks it.
// A replica that has promised the session accepts each of them.
var afterOpen = map[string]struct {
	session txn.SessionID // 5 is installed, 6 is not
	check   func(*session.ReplicaState, address) error
}{
	"CheckTruncate": {6, func(s *session.ReplicaState, a address) error {
		_, err := s.CheckTruncate(session.Truncate{Partition: a.partition, Session: a.session, Replica: a.replica, Last: 5})
		return err
	}},
	"CheckCopy": {6, func(s *session.ReplicaState, a address) error {
		f, span := checkedFrame(5, 10, 12)
		_, err := s.CheckCopy(&session.Copy{Partition: a.partition, Session: a.session, Replica: a.replica, PrevID: 9, PrevStamp: 5, Records: f}, span)
		return err
	}},
	"CheckInstall": {6, func(s *session.ReplicaState, a address) error {
		_, err := s.CheckInstall(session.Install{Partition: a.partition, Session: a.session, Replica: a.replica, Last: 9})
		return err
	}},
	"CheckConfirm": {5, func(s *session.ReplicaState, a address) error {
		return s.CheckConfirm(session.Confirm{Partition: a.partition, Session: a.session, Replica: a.replica})
	}},
	"CheckTrim": {5, func(s *session.ReplicaState, a address) error {
		_, err := s.CheckTrim(&session.Trim{Partition: a.partition, Session: a.session, Replica: a.replica, Start: 3, Stamp: 3})
		return err
	}},
	"CheckAppend": {5, func(s *session.ReplicaState, a address) error {
		f, span := checkedFrame(5, 10, 12)
		_, err := s.CheckAppend(&session.Append{Partition: a.partition, Session: a.session, Replica: a.replica, PrevID: 9, PrevStamp: 5, Records: f}, span)
		return err
	}},
}

func checkedFrame(stamp txn.SessionID, first, last txn.ID) (record.Frame, record.Span) {
	f := makeFrame(stamp, first, last)
	span, err := f.Check()
	if err != nil {
		panic(err)
	}
	return f, span
}

// A server that was cut off for a while may still send any message of its old session. A
// message may also arrive after the replica was restarted or wiped (rule 3).
func TestOldMessagesAreRefused(t *testing.T) {
	for name, m := range afterOpen {
		t.Run(name, func(t *testing.T) {
			s := replicaAt(t)
			s.ApplyPromise(m.session)
			right := address{session: m.session, replica: self}
			checkRefusal(t, 0, m.check(s, right))

			wrong := right
			wrong.replica.Incarnation--
			checkRefusal(t, session.Replaced, m.check(s, wrong))
			wrong = right
			wrong.replica.Start--
			checkRefusal(t, session.Replaced, m.check(s, wrong))
			wrong = right
			wrong.partition++
			checkRefusal(t, session.Malformed, m.check(s, wrong))
			wrong = right
			wrong.session++
			checkRefusal(t, session.NotPromised, m.check(s, wrong))

			s.ApplyPromise(m.session + 1)
			checkRefusal(t, session.Fenced, m.check(s, right))
		})
	}
}

// A message without an entry in afterOpen would not be tested.
func TestEveryMessageIsTested(t *testing.T) {
	for m := range reflect.TypeFor[*session.ReplicaState]().Methods() {
		if strings.HasPrefix(m.Name, "Check") && m.Name != "CheckOpen" {
			_, tested := afterOpen[m.Name]
			require.True(t, tested, "%s has no entry in afterOpen", m.Name)
		}
	}
}
