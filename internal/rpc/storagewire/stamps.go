package storagewire

import (
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/proto/storagepb"
)

// MapProto returns a session map as messages of the contract.
func MapProto(m []session.StampStart) []*storagepb.StampStart {
	all := make([]*storagepb.StampStart, len(m))
	for i, e := range m {
		all[i] = &storagepb.StampStart{Stamp: int64(e.Stamp), First: int64(e.First)}
	}
	return all
}

// MapOf returns the session map in messages of the contract, or nil if there are none.
func MapOf(starts []*storagepb.StampStart) (m []session.StampStart) {
	for _, e := range starts {
		m = append(m, session.StampStart{Stamp: txn.SessionID(e.GetStamp()), First: txn.ID(e.GetFirst())})
	}
	return m
}
