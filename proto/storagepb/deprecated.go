package storagepb

// Replica is an earlier name of [ReplicaReport].
//
// Deprecated: Use [ReplicaReport].
type Replica = ReplicaReport
