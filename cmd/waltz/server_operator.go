package main

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/waltz-log/waltz/internal/archive/objectstore/s3"
	"github.com/waltz-log/waltz/internal/ops/admin"
	"github.com/waltz-log/waltz/internal/ops/admin/adminrpc"
	"github.com/waltz-log/waltz/internal/rpc/secure"
	"github.com/waltz-log/waltz/internal/rpc/storageclient"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/server"
)

// serverOperator carries out the commands that operators send to a server.
type serverOperator struct {
	*admin.Cluster
	metrics []prometheus.Collector
	close   func()
}

func newServerOperator(cmd *invocation, s *server.Server, c metadata.Cluster, m metadata.Store, storages *storageclient.Directory, id *secure.Identity) *serverOperator {
	o := &serverOperator{Cluster: &admin.Cluster{Metadata: m, Storages: storages, Logger: cmd.logger, OpenArchive: s3.Open}, close: func() {}}
	if !isShared(metadataAddress(cmd)) {
		o.Leaders = s
		return o
	}
	o.Servers, o.Watch = &adminrpc.Servers{ClusterKey: c.Key, Credentials: id.Credentials()}, admin.NewWatch(m, c, cmd.logger)
	o.metrics, o.close = o.Watch.Metrics(), o.Watch.Close
	return o
}
