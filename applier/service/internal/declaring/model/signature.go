package model

import (
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/waltz"
)

// Signature is how a transaction tells who has written it. It takes some more locks for append.
// Nobody reads them, so they cause no conflicts, and programs that don't know them notice nothing.
type Signature struct {
	Service waltz.LockID
	Version waltz.LockID
}

// The names of these locks. They are in the log forever.
const (
	serviceLock  waltz.LockName = txn.ServiceLock // with the name of the service
	versionLock  waltz.LockName = "waltz.version" // with Options.Version
	changesLock  waltz.LockName = txn.ChangesLock // with the name of each subject that it changes
	countLock    waltz.LockName = txn.CountLock   // with the number of those
	fieldsLock   waltz.LockName = "waltz.fields"  // with the number of fields, if the data is not JSON
	ownFieldLock waltz.LockName = "waltz.own"     // with the path of each field that other services may skip
	byHandLock   waltz.LockName = "waltz.by_hand" // with 0
)

// NewSignature returns the signature of a version of a service.
func NewSignature(service string, version int) Signature {
	return Signature{serviceLock.Text(service), versionLock.Int(int64(version))}
}

// Marker returns the lock with which a transaction says that it changes a table or an entity.
func Marker(name waltz.LockName) waltz.LockID { return changesLock.Text(string(name)) }

// ByHandLock returns the lock of an operator's correction. It is a label, and no proof.
func ByHandLock() waltz.LockID { return byHandLock.ID(0) }

// CountLock returns the lock with which a transaction says how many markers it has.
func CountLock(markers int) waltz.LockID { return countLock.Int(int64(markers)) }

// markersMax is the largest number of markers in one transaction that is looked for.
const markersMax = 64

// Markers returns how many tables and entities a transaction says it changes. The result is false
// if it does not say.
func Markers(c *waltz.Committed) (int, bool) {
	for n := range markersMax + 1 {
		if c.Took(CountLock(n)) {
			return n, true
		}
	}
	return 0, false
}

// Own reports whether any version of this service has written a transaction.
func (s *Signature) Own(c *waltz.Committed) bool { return c.Took(s.Service) }

// Exact reports whether this version has.
func (s *Signature) Exact(c *waltz.Committed) bool { return s.Own(c) && c.Took(s.Version) }

// versionsTried is how many versions are looked for in a transaction without a count. Those come
// from older releases, and change nothing.
const versionsTried = 32

// OtherService reports whether a transaction is known to come from another user of package service.
func (s *Signature) OtherService(c *waltz.Committed) bool {
	if s.Own(c) {
		return false
	}
	if _, signed := Markers(c); signed {
		return true
	}
	for v := range uint64(versionsTried) {
		if c.Took(versionLock.ID(v + 1)) {
			return true
		}
	}
	return false
}

// FieldsLock returns the lock with which a transaction that is not JSON says how many fields its
// kind has.
func (k *Kind) FieldsLock() waltz.LockID { return fieldsLock.Int(int64(len(k.Shape.Fields))) }

// newFieldsMax is by how many fields a kind is expected to grow at most.
const newFieldsMax = 64

// WriterHadMoreFields reports whether the writer of a transaction that is not JSON had more fields
// for its kind.
func (k *Kind) WriterHadMoreFields(c *waltz.Committed) bool {
	own := k.FieldsLock()
	if c.Took(own) {
		return false
	}
	for more := range uint64(newFieldsMax) {
		if c.Took(fieldsLock.ID(own.ID + more + 1)) {
			return true
		}
	}
	return false
}
