// Package storagewire encodes and decodes the messages and errors of proto/storagepb, in the way
// of package wire. It is separate so that clients of the log don't import the storage protocol.
package storagewire
