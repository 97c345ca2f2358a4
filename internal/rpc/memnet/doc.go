// Package memnet is a network inside one process. It connects a client and a
// server of the same process, without sockets and ports.
//
// A connection behaves like a TCP connection as far as gRPC can tell. Writes wait
// while the buffer is full. Deadlines work. After one side has closed, the other
// side can read the rest and then gets io.EOF, and its writes fail.
package memnet
