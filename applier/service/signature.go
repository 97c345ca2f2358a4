package service

import "github.com/waltz-log/waltz/waltz"

// signature is how a transaction tells who has written it. It takes some more locks for append. Nobody reads
// them, so they cause no conflicts, and programs that don't know them notice nothing.
type signature struct {
	service waltz.LockID
	version waltz.LockID
}

// The names of these locks. They are in the log for ever.
const (
	serviceLock waltz.LockName = "waltz.service" // with the name of the service
	versionLock waltz.LockName = "waltz.version" // with Options.Version
	changesLock waltz.LockName = "waltz.changes" // with the name of each table or entity that it changes
	countLock   waltz.LockName = "waltz.count"   // with the number of those
	fieldsLock  waltz.LockName = "waltz.fields"  // with the number of fields of its kind, if its data is not JSON
	requestLock waltz.LockName = "waltz.request" // with the body of a request that has an idempotency key
	routeLock   waltz.LockName = "waltz.route"   // with its method, path and query
)

func (s *subject) marker() waltz.LockID { return changesLock.Text(string(s.name)) }

// own reports whether any version of this service has written a transaction.
func (s *signature) own(c *waltz.Committed) bool { return c.Took(s.service) }

// exact reports whether this version has.
func (s *signature) exact(c *waltz.Committed) bool { return s.own(c) && c.Took(s.version) }

// versionsTried is how many versions of other services are looked for.
const versionsTried = 32

// otherService reports whether a transaction is known to come from another service of this package.
func (s *signature) otherService(c *waltz.Committed) bool {
	for v := range uint64(versionsTried) {
		if c.Took(versionLock.ID(v + 1)) {
			return !s.own(c)
		}
	}
	return false
}

// newFieldsMax is by how many fields a kind is expected to grow at most.
const newFieldsMax = 64

// hasMoreFields reports whether the writer of a transaction, whose data is not JSON, had more fields for its kind.
func (k *kind) hasMoreFields(c *waltz.Committed) bool {
	for more := uint64(1); more <= newFieldsMax && !c.Took(k.fields); more++ {
		if c.Took(fieldsLock.ID(k.fields.ID + more)) {
			return true
		}
	}
	return false
}
