// Package wire encodes and decodes the messages of the contract in proto/clientpb:
// transactions, answers and frames. It also turns errors into gRPC
// statuses and back.
//
// The most frequent messages are encoded by hand. The bytes are the same as those of
// protobuf, so every protobuf client or server understands them. The generated code would
// allocate five times for each transaction and copy its data twice. [Codec] makes gRPC
// use the hand-written code for the messages of this package, and protobuf for all
// others.
package wire
