// Package storagepb is the contract between servers and storages, and between operators and
// storages. It is generated from storage.proto.
//
// Package internal/rpc/wire encodes and decodes the messages of Append, Copy and Read by hand.
// The bytes are the same. So if you change a number or a type of a field of these messages,
// change it there, too.
package storagepb
