// Package server is a Waltz server. It owns partitions and serves clients over the contract in
// proto/clientpb. The command waltz and package embedded run it. Most programs start with package
// [txcontext], [sinks] or [applier/service].
//
//	s, err := server.New(server.Options{…})
//	g := grpc.NewServer(s.GRPCOptions()...)
//	s.Register(g)
//	s.Start()
//	go g.Serve(listener)
//	…
//	s.Stop(ctx) // answers what is in flight, ends the streams
//	g.Stop()
//
// The work is done in other packages. Package partition orders transactions, feed
// delivers them to subscribers, replication sends them to the storages, and wire encodes
// messages. This package has the table of partitions, the gRPC handlers and all limits.
//
// [applier/service]: https://pkg.go.dev/github.com/waltz-log/waltz/applier/service
// [sinks]: https://pkg.go.dev/github.com/waltz-log/waltz/sinks
// [txcontext]: https://pkg.go.dev/github.com/waltz-log/waltz/txcontext
package server
