package server

// Replica is an earlier name of [Storage].
//
// Deprecated: Use [Storage].
type Replica = Storage
