// Package cluster runs a whole cluster in one process for tests: storages, servers and
// clients. They speak real gRPC over connections in memory. The metadata is the local
// store, in memory. The tests can cause many kinds of faults.
//
// Faults of a storage:
//
//   - [Storage.Stop] ends the process and loses nothing. [Storage.Crash] can lose
//     everything that was not synced, and [Storage.Wipe] loses all data.
//   - [Link.Cut] and [Link.Hold] are faults of the network.
//   - [Storage.Slow], [Storage.Fill], [Storage.FailSync], [Storage.Damage] and
//     [Storage.DamageJournal] are faults of the disk. [Storage.Repair] repairs damage as an
//     operator would.
//
// Faults of a server: [Server.Kill] and [Server.Hold]. [Cluster.StartServer] starts
// another server, and the partitions are assigned to it. The old server goes on until it
// notices that.
//
// A [Team] has several servers that share the partitions, with a link for each direction.
//
// Faults of the metadata: with [Cluster.Suffer] and [Metadata.Suffer], calls fail or
// hang, or changes take effect without an answer.
//
// [Model] creates load and checks the results. It remembers every append and its answer.
// In the end it compares them with the log, the feeds and every replica (I1, I2, I4, I5,
// I6). It also looks for forks in the stamps and in the metadata's changes (I3, P4).
package cluster
