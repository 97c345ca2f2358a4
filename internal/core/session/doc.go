// Package session is the protocol between the server that owns a partition and the
// storages that keep its replicas. docs/internals/replication.md describes it; the rules and steps
// that the comments here refer to by number are from there.
//
// The package is pure: it has no I/O, no clock, no goroutines and no randomness. So both
// sides can be read side by side, and run in a simulator.
//
//   - [ReplicaState] is the storage's side. It holds what a replica must have on its disk,
//     and the rules by which the replica accepts or refuses a message.
//   - [Leader] is the server's side. It makes one attempt to open one session, and counts
//     the answers once the session is open. It takes events and returns outputs, which the
//     caller carries out in order.
//   - [PartitionState] is the partition's entry in the cluster's metadata. Comments call
//     it M, as docs/internals/replication.md does.
//   - [Map] lists which session wrote which part of a log.
//
// M decides which session is the latest and which replicas are its members. A majority of
// the members decides what is committed. A leader never relies on its own knowledge alone,
// or on that of one replica.
package session
