// Package concern tells whether a transaction of an unknown kind may concern a reader's decisions. It may if
// it takes a lock of the application. The log stores only the hashes of locks, so any such lock may be the reader's.
package concern

import (
	"cmp"
	"context"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/waltz"
)

// TakesLocks reports whether a transaction has other locks than those of its idempotency key, its request and its trace context.
// The locks with which Waltz's tools keep their place, as in an import, don't count.
func TakesLocks(c *waltz.Committed) bool {
	if c.Took(waltz.LockName(txn.BookkeepingLock).ID(0)) {
		return false
	}
	key := uint64(txn.HashKey([]byte(c.Key)))
	locks := slices.DeleteFunc(c.LockHashes(), func(hash uint64) bool { return hash == key })
	harmless := 0
	if trace, has := c.TraceContext(); has {
		harmless += len(trace.Locks())
	}
	if slices.ContainsFunc(locks, beginsRequest) {
		harmless += 2
	}
	return len(locks) > harmless
}

// requestMarkers are the first of the two locks that stand for a request: of a context, and of another caller.
var requestMarkers = []txn.LockHash{txn.HashLock(txn.FingerprintLock, 0), txn.RequestIDMarker}

func beginsRequest(hash uint64) bool { return slices.Contains(requestMarkers, txn.LockHash(hash)) }

// WillTakeLocks is like [TakesLocks], for the transaction of a context. The log does not store its read locks.
func WillTakeLocks(tx *waltz.Transaction) bool {
	fingerprint := waltz.LockName(txn.FingerprintLock).ID(0)
	for _, lock := range tx.Locks {
		if lock.LockID == fingerprint { // the application's locks come first
			return false
		}
		if lock.Mode != waltz.LockRead {
			return true
		}
	}
	return false
}

// httpRoute matches the key of an HTTP request, after the name of its service.
var httpRoute = regexp.MustCompile(`^[A-Z]+ `)

// Locks returns the hashes of the locks that a transaction may share with others, without those that Waltz has added
// for its request and for the signature of one of some services. Only their order tells them apart: the application's
// locks come first. In doubt, it returns too many.
func Locks(c *waltz.Committed, services []string) []uint64 {
	if !TakesLocks(c) {
		return nil
	}
	locks := c.LockHashes()
	if i := slices.IndexFunc(locks, beginsRequest); i >= 0 {
		return locks[:i]
	}

	for _, name := range services {
		end := slices.Index(locks, waltz.LockName(txn.ServiceLock).Text(name).Hash())
		if end < 0 {
			continue
		}
		if route, isRequest := strings.CutPrefix(c.Key, name+" "); isRequest {
			end-- // the lock of its body
			if httpRoute.MatchString(route) {
				end--
			}
		}
		return locks[:max(end, 0)]
	}
	return locks
}

// SharesNothing reports whether a service has marked a transaction as changing nothing that others read.
func SharesNothing(c *waltz.Committed) bool { return c.Took(waltz.LockName(txn.CountLock).ID(0)) }

// ownHeaders are those of the records that every service may append, and of void records.
var ownHeaders = []waltz.Header{
	txn.HeaderOf("waltz.fence"), txn.HeaderOf("waltz.horizon"), txn.HeaderOf("waltz.reaction"), txn.HeaderOf("waltz.route"),
	txn.HeaderOf(txn.VoidKind),
}

// IsOwnHeader reports whether a header is that of Waltz's own records. The records of a capture have
// no fixed header: see [IsOwnName].
func IsOwnHeader(h waltz.Header) bool { return slices.Contains(ownHeaders, h) }

// OwnPrefix begins the names of Waltz's own kinds.
const OwnPrefix = "waltz."

// IsOwnName reports whether the name of a kind is that of Waltz's own records.
func IsOwnName(kind string) bool { return strings.HasPrefix(kind, OwnPrefix) }

// namesWait limits the wait for the names of kinds. A log works while its metadata is unreachable.
const namesWait = time.Second

// Named is a log that knows the names of kinds, as a *waltz.Client does.
type Named interface {
	Kinds(context.Context) (map[waltz.Header]string, error)
}

// KindNames returns the names that a log has for its kinds. It returns none unless log is a [Named] that answers in time.
func KindNames(ctx context.Context, log any) map[waltz.Header]string {
	named, is := log.(Named)
	if !is {
		return nil
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), namesWait) // the result may outlive the caller
	defer cancel()
	names, _ := named.Kinds(ctx) // headers mean the same
	return names
}

// KindName returns the name of a kind in [KindNames], or else its header as a number.
func KindName(ctx context.Context, log any, h waltz.Header) string {
	return cmp.Or(KindNames(ctx, log)[h], strconv.Itoa(int(h)))
}

// HeaderOf is the reverse of [KindName]. The name of a kind never looks like a number.
func HeaderOf(kind string) waltz.Header {
	if number, err := strconv.ParseInt(kind, 10, 32); err == nil {
		return waltz.Header(number)
	}
	return txn.HeaderOf(kind)
}
