// Package zk keeps a cluster's metadata in ZooKeeper (3.5 or newer), and finds the cluster's
// servers there for clients. List [Scheme] in the Options.Schemes of package waltz, or of package
// [applier/service]. The addresses look like this:
//
//	zk://user:password@zk1:2181,zk2:2181,zk3:2181/waltz
//
// # Nodes
//
// Each key of package metadata is one node below the address's path. Its data is the value,
// as JSON. To look at them with zkCli.sh:
//
//	addauth digest user:password
//	get /waltz/cluster          the cluster's name, key and number of partitions
//	get /waltz/partitions/7     which storages have partition 7, and its store session
//	ls  /waltz/storages         the storages; get shows one of them
//	ls  /waltz/servers          the running servers; these nodes vanish with their servers
//	get /waltz/replication      how many replicas each partition should have
//
// Nodes without data, such as /waltz/partitions, are only there for those below them. They
// are container nodes, so ZooKeeper deletes them when they are empty. The same is true of
// /waltz itself, unless somebody has created it before. A version of a key is the data
// version of its node.
//
// If the address has a user, only this user can read and change the nodes (scheme digest). Nodes
// that are older than the user stay open, and the log warns of them.
//
// # Encryption
//
// The client library does not know TLS, but takes connections from us, so [Options] has a
// tls.Config. ZooKeeper needs the settings secureClientPort and ssl.* for it. By default, it
// then also asks for a certificate of the client: that is mutual TLS.
//
// # What a caller can rely on
//
// Each read makes the ZooKeeper server that answers catch up first. So it is as new as what
// others have read before, except in the moment in which ZooKeeper changes its own leader.
// Reads wait for a connection. They are repeated when it breaks, and at another server if there is no
// answer for a second. A change is sent once. If the
// connection breaks before the answer, the error is [metadata.ErrUnknown], and the change may
// even be made a little later, when there is a connection again. Its version makes that
// harmless. Every call ends with its context.
//
// Watches and announced keys outlive connections and sessions. While ZooKeeper can't be
// reached for longer than the session time-out, the announced keys are gone, and
// afterwards they are made again. If another process has taken such a key meanwhile, the
// channel that Announce has returned is closed.
//
// [applier/service]: https://pkg.go.dev/github.com/waltz-log/waltz/applier/service
package zk
