package txn

// ServiceLock is the name of the lock with which a service signs its transactions. The ID of the lock
// is the hash of the service's name.
const ServiceLock = "waltz.service"
