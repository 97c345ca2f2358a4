// Package adminrpc sends the commands of [admin.Operator] over gRPC. A server calls
// [Register] to accept them. [Client] is an Operator that sends them to a server. So the
// command line works in the same way with and without a running server.
package adminrpc
