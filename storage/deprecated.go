package storage

// Description is an earlier name of [ReplicaReport].
//
// Deprecated: Use [ReplicaReport].
type Description = ReplicaReport

// Info is an earlier name of [ReplicaInfo].
//
// Deprecated: Use [ReplicaInfo].
type Info = ReplicaInfo
