package health

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/ops/admin"
	"github.com/waltz-log/waltz/internal/ops/admin/adminrpc"
	"github.com/waltz-log/waltz/internal/pglog/logdb"
	"github.com/waltz-log/waltz/internal/pglog/network"
	"github.com/waltz-log/waltz/internal/pglog/pgmeta"
	"github.com/waltz-log/waltz/internal/rpc/status"
	"github.com/waltz-log/waltz/internal/text/bytesize"
	"github.com/waltz-log/waltz/internal/text/runbook"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/waltz"
)

const throughDatabase = "through the database"

// databaseLog is what its database says about a log.
type databaseLog struct {
	logdb.Server
	logdb.Usage
	cluster  metadata.Cluster
	owners   owners
	contacts map[string]network.Contact
}

// checkDatabaseLog judges a log in PostgreSQL.
func (m *Monitor) checkDatabaseLog(ctx context.Context) (*Log, error) {
	l := &Log{Sight: InDatabase}
	l.Health = admin.OK
	began := time.Now()
	l.States = m.askPartitions(ctx) // first, because it waits for the owners, and connects to them
	d, err := m.readDatabase(ctx)
	for err == nil && d.owners.unsettled && time.Since(began) < m.o.Timeout/2 && retry.Sleep(ctx, restMin/4) == nil {
		d, err = m.readDatabase(ctx)
	}
	if err != nil {
		l.Health = admin.Unavailable
		l.findings = []Finding{unreachableDatabase(err)}
		return l, nil
	}
	if d.cluster.Key != m.o.Client.LogID() {
		return m.fromReplaced(make([]*waltz.ID, len(l.States)), waltz.ErrOtherCluster), nil
	}
	if d.Standby {
		l.database = fmt.Sprintf(" %s, on a standby", d.Version)
		l.add(Unknown, admin.Finding{About: "log", Problem: "Its database is a standby, so what it shows may be old, and its owners can't be seen. Services need the primary."})
		return l, nil
	}
	l.judgeWrites(d)
	standby := l.judgeStandby(d)
	asked := adminrpc.Servers{ClusterKey: d.cluster.Key, Over: m.o.Observer, AskMax: m.o.Timeout / 5}
	servers, leaders := asked.Ask(ctx, xslices.Map(d.owners.entries, func(e metadata.ServerEntry) metadata.Server { return e.Server }))
	l.addOwners(d.owners, servers, leaders)
	l.judgeDistances(d.owners.entries, servers)
	for i := range l.States {
		p := &l.States[i]
		if p.Leader.Problem != "" || p.Health != admin.OK {
			p.Health = admin.Unavailable
			l.Health = admin.Unavailable
			l.add(Bad, admin.PartitionFinding(p.Partition, cmp.Or(d.standbyProblem(), p.Leader.Problem, noOwner)))
		}
	}
	l.database = fmt.Sprintf(" %s, %s, %s; %s", d.Version, bytesize.Show(d.Bytes), standby, l.judgeInstances(servers))
	l.database += l.judgeConnections(d.contacts)
	l.database += "; key " + d.cluster.Key
	l.findings = append(l.findings, m.identityFindings(ctx, len(servers) > 0)...)
	l.addWarnings(l.ProcessWarnings(m.o.now()))
	l.finish("")
	return l, nil
}

// askPartitions asks for the end of each partition, as an application does.
func (m *Monitor) askPartitions(ctx context.Context) []admin.PartitionState {
	const askingMax = 64
	short, cancel := context.WithTimeout(ctx, m.o.Timeout/2)
	defer cancel()
	states, _ := parallel.Collect(ctx, m.o.Client.Partitions(), askingMax, func(_ context.Context, p waltz.Partition) (admin.PartitionState, error) {
		b, err := m.o.Client.Bounds(short, p)
		state := admin.PartitionState{Partition: p, Health: admin.Unavailable, Leader: &admin.Leader{Open: err == nil, HighWaterMark: waltz.None}}
		if b.Sealed {
			state.Leader.Problem = status.Sealed
		}
		if err == nil {
			state.Health = admin.OK
			state.Leader.HighWaterMark = b.HighWaterMark
		}
		return state, nil
	})
	return states
}

func (m *Monitor) readDatabase(ctx context.Context) (d databaseLog, err error) {
	ctx, cancel := context.WithTimeout(ctx, m.o.Timeout/3)
	defer cancel()
	if m.logDB == nil {
		if m.logDB, err = logdb.Open(ctx, m.o.LogDatabase, logdb.Options{ReadOnly: true}); err != nil {
			return d, err
		}
	}
	if d.Server, err = m.logDB.Describe(ctx); err != nil {
		return d, err
	}
	if d.Usage, err = m.logDB.Usage(ctx); err != nil {
		return d, err
	}
	store := pgmeta.New(m.logDB)
	defer func() { err = errors.Join(err, store.Close()) }()
	if d.cluster, err = metadata.LoadCluster(ctx, store); err != nil {
		return d, err
	}
	if d.contacts, err = network.ListContacts(ctx, store); err != nil {
		return d, err
	}
	d.owners, err = readOwners(ctx, store)
	return d, err
}

// standbyProblem says why no commit of the log can end, or returns "".
func (d databaseLog) standbyProblem() string {
	switch {
	case d.StandbyMissing && !d.Provider: // a provider need not list its standbys
		return "commits wait for a synchronous standby that is not connected"
	case d.StandbyStalled:
		return "commits wait for a synchronous standby that does not answer"
	}
	return ""
}

// judgeStandby returns a phrase for the summary.
func (l *Log) judgeStandby(d databaseLog) string {
	switch problem := d.standbyProblem(); {
	case problem != "":
		l.Health = admin.Unavailable
		l.add(Bad, admin.Finding{About: "log", Problem: "Its " + problem + ". Check those in synchronous_standby_names."})
		setStage(l.findings, logDown)
	case d.Provider:
		return "its provider makes commits durable"
	case d.Synchronous:
		return "with a synchronous standby"
	default:
		l.add(Risk, admin.Finding{About: "log", Problem: "Its database has no synchronous standby, so a failover can lose acknowledged transactions. " +
			"Set synchronous_standby_names. If your provider replicates the disks synchronously, add durability=provider to the address instead."})
	}
	return "no synchronous standby"
}

// judgeInstances returns a phrase for the summary. A guest is no instance.
func (l *Log) judgeInstances(servers []admin.ServerStatus) string {
	instances := 0
	var owners []string
	for _, s := range servers {
		s.Problem = ""                                                                // only owners are asked; the others have renewed their lease
		s.NoPolicy = false                                                            // the database decides who may connect
		s.Leaving = s.Leaving && !network.RankOf(s.Name).GivesWayTo(network.Instance) // that is how it gives way
		s.Address = cmp.Or(network.Direct(s.Address), throughDatabase)
		l.Servers = append(l.Servers, s)
		if network.RankOf(s.Name) == network.Guest {
			continue
		}
		instances++
		if s.Partitions > 0 {
			owners = append(owners, fmt.Sprintf("%s owns %d", s.Name, s.Partitions))
		}
	}
	if instances == 0 {
		const problem = "No instance is running, so only commands serve the log, and nothing archives it. Start your service, a gateway or a sink."
		l.add(Warn, admin.Finding{About: "log", Problem: problem, Runbook: runbook.LogUnavailable})
		setStage(l.findings, waiting)
		return "no instance"
	}
	return strings.TrimSuffix(counted(instances, "server")+": "+strings.Join(owners, ", "), ": ")
}

func unreachableDatabase(err error) Finding {
	text := fmt.Sprintf("It can't be reached (%v). Check the address, the database, and its synchronous standby if it has one.", err)
	if missing, is := errors.AsType[*logdb.NoLogError](err); is {
		text = missing.Error()
	}
	return Finding{Level: Bad, About: "log", Text: text, stage: logDown}
}
