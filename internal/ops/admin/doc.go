// Package admin has the commands with which an operator looks at a cluster and changes
// it: create a cluster, show its state, add, drain and remove storages, move partitions,
// recover a partition whose majority is lost for good, bring old metadata up to date, and set
// the retention.
//
// A command changes the metadata by compare-and-set. The server that owns a partition
// watches the metadata and does the rest: it copies to the new replicas while appends go
// on, and then changes the members in a pause of milliseconds. A command never waits for
// this. Status shows how far it has come. Updating old metadata also makes the replicas
// promise a new session, so that no server with other metadata can continue. A forced
// recovery does the same with the replica that it keeps.
//
// Local metadata can be open in only one process. So a running server has a [Cluster] and
// serves it to the command line (package adminrpc). If no server runs, the command line
// opens the folder and uses a Cluster of its own.
package admin
