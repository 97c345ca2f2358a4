package txn

// ServiceLock is the name of the lock with which a service signs its transactions. The ID of the lock
// is the hash of the service's name.
const ServiceLock = "waltz.service"

// FingerprintLock is the name of the lock with which a transaction context says that it has taken one more lock, for
// the hash of its request. The ID of the lock is 0, and the mode of both is append.
const FingerprintLock = "waltz.fingerprint"

// BookkeepingLock is the name of the lock with which Waltz's own tools say that no lock of a
// transaction guards a row. A service that does not know the transaction's kind may skip it. The ID of
// the lock is 0, and its mode is append.
//
// The tools don't sign as a service that changes nothing. A service that applies an imported kind would
// then refuse all decisions on the entities which the kind changes.
const BookkeepingLock = "waltz.bookkeeping"

// VoidKind is the kind of the records with which operators declare transactions void.
const VoidKind = "waltz.void"

// ChangesLock names the locks with which a service says which tables and entities a transaction changes.
const ChangesLock = "waltz.changes"

// CountLock names the lock with which a service says how many locks named [ChangesLock] a transaction has.
const CountLock = "waltz.count"
