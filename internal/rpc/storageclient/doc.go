// Package storageclient connects a server to one storage process. It sends the messages
// of package session as gRPC calls, and returns answers and refusals with their original
// types. A [Client] serves all partitions of the server. It implements the interface Storage
// of server/internal/replication.
//
// # Appends
//
// All partitions share one stream. Everything that is waiting goes out as one message.
// Records are sent from where the sequencer encoded them, without a copy. There is no
// timer.
//
// If everything before it is answered, the goroutine that calls Append also sends.
// Sending can't block then, and no other goroutine has to wake up. Otherwise the sender
// goroutine sends everything that came while it was busy.
//
// For each partition, the storage answers with the number of the last append that is on
// its disk. That also answers all earlier ones.
//
// # Limits
//
// Options.QueueBytes limits what waits to be sent or answered. Beyond it, Append returns
// [session.ErrBusy] and queues nothing. So a slow storage does not slow down others. It
// catches up from them later.
//
// # When the connection breaks
//
// All unanswered appends fail, since nobody knows what happened to them. The session
// opens those replicas again and finds out. So this package never sends anything again.
// Each message after the promise names the storage process that made it, and each answer
// to an append names the process that gives it (rule 3 in docs/internals/replication.md). So an answer
// from before a restart of the storage never counts after it.
//
// Reads and copies have a connection of their own, so that they don't delay appends.
package storageclient
