package health

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/ops/admin/adminrpc"
	"github.com/waltz-log/waltz/internal/ops/notation"
	"github.com/waltz-log/waltz/internal/ops/sinkstate"
	"github.com/waltz-log/waltz/internal/ops/unchecked"
	"github.com/waltz-log/waltz/internal/ops/voidindex"
	"github.com/waltz-log/waltz/internal/pglog/logdb"
	"github.com/waltz-log/waltz/waltz"
)

// Options say what a [Monitor] judges.
type Options struct {
	Client   *waltz.Client      // nil if no log was given, or if it can't be reached
	Observer *adminrpc.Observer // required with Client, which was dialled with its option
	LogError error              // why a log that was given can't be reached
	LogInUse bool               // that reason is only that another process has its folder open
	// LogInFolder means that the log was opened as a folder, so it needs no policy.
	LogInFolder bool
	// LogDatabase is the address of a log in PostgreSQL. It may have a password.
	LogDatabase string
	// NoZooKeeperUser means that Client reads the metadata from ZooKeeper without a user.
	NoZooKeeperUser bool
	// Sources returns the databases and sink files. It is called for each verdict. Default: none.
	Sources func() []Source
	// SinkVersions reads a sink whose file was not given. The default misses the warnings about readers' own
	// views, and about values that a mirror can't store.
	SinkVersions func(ctx context.Context, db, sink string) ([]sinkstate.Version, error)
	// Backups are the addresses of backups. OpenBackup is required with them.
	Backups    []string
	OpenBackup func(address string) (backup.Store, error)
	// Parts names the parts that a verdict has. Default: all.
	Parts []string
	// Skip names the checks that need not have a result. Default: none.
	Skip unchecked.Skips
	// Timeout limits one check of the log, a database or a capture. Default: 10 s.
	Timeout time.Duration

	// ClusterFlags name the cluster in commands, such as "--zk host:2181". They are quoted for a
	// shell. Default: --server with the server that has answered.
	ClusterFlags string
	// LogFlags name the log in commands, in the same way. Default: --log "$LOG".
	LogFlags string
	// TLSFlags follow ClusterFlags in commands. Each flag begins with a space. Default: none.
	TLSFlags string
	// Environ has the variables of the shell into which commands are pasted. It is nil if the reader is elsewhere.
	Environ []string
	// Service is set if the program of that service asks. Program is its command, quoted for a shell.
	Service, Program string
	OwnAddresses     bool // the program may ignore WALTZ_DB and WALTZ_LOG
	OwnReaction      bool // the program has replaced the command reaction or resume

	now func() time.Time // the clock that ages are measured with
}

// Monitor checks a log and its followers while somebody asks. Its methods may be called concurrently.
// Callers must not change what they return.
type Monitor struct {
	o       Options
	runner  *runner
	dialed  bool // it closes the client
	log     probe[*Log]
	logDB   *logdb.DB // belongs to the check of the log that is under way; nil before the first
	voids   *voidindex.Index
	archive probe[archiveState]
	backups probe[[]Finding]

	declarations probe[Declarations]

	mu      sync.Mutex
	watches map[sourceKey]*watch
}

// watch is what a monitor keeps for a source.
type watch struct {
	inspection probe[*Inspection]
	slot       probe[slot]
	history    history // belongs to the check that is under way
}

// NewMonitor returns a monitor. Call Close at the end.
func NewMonitor(o Options) *Monitor {
	if o.Sources == nil {
		o.Sources = func() []Source { return nil }
	}
	if o.SinkVersions == nil {
		o.SinkVersions = storedSinkVersions
	}
	if o.now == nil {
		o.now = time.Now
	}
	o.LogFlags = cmp.Or(o.LogFlags, unknownLog)
	o.Timeout = cmp.Or(o.Timeout, 10*time.Second)
	m := &Monitor{o: o, runner: newRunner(o.Timeout), watches: map[sourceKey]*watch{}}
	if o.Client != nil {
		m.voids = voidindex.New(o.Client, notation.NewNames(o.Client))
	}
	m.archive.rest = archiveRest
	m.backups.rest = archiveRest
	return m
}

// Close ends the checks that are under way, and waits for them.
func (m *Monitor) Close() {
	m.runner.close()
	if m.logDB != nil {
		m.logDB.Close()
	}
	if m.dialed {
		_ = m.o.Client.Close() // it has only read
	}
}

// Sources returns the databases and sink files.
func (m *Monitor) Sources() []Source {
	all := m.o.Sources()
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.watches, func(key sourceKey, _ *watch) bool {
		return !slices.ContainsFunc(all, func(s Source) bool { return s.key() == key })
	})
	return all
}

func (m *Monitor) watch(s Source) *watch {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.watches[s.key()] == nil {
		m.watches[s.key()] = &watch{}
	}
	return m.watches[s.key()]
}

// logLate is how long a check of the log may take before its last good result is doubtful.
const logLate = 3 * time.Second

// Log returns the state of the log, which must have been given. It waits for a check until that has run
// for patience. Then it returns a result of a few seconds ago, or [ErrPending].
func (m *Monitor) Log(ctx context.Context, patience time.Duration) (*Log, error) {
	l, err := m.log.get(ctx, m.runner, patience, m.checkLog)
	if err == nil && len(problems(l.findings)) == 0 && m.log.checksFor() > logLate {
		return nil, ErrPending
	}
	return l, err
}

// Addressed returns a source whose commands act on the log and the database that the monitor reads.
func (m *Monitor) Addressed(s Source, sink sinkstate.Sink) Source {
	return s.withAddresses(sink, m.o.LogFlags)
}

// Inspect returns the state of a source. It waits as [Monitor.Log] does.
func (m *Monitor) Inspect(ctx context.Context, s Source, patience time.Duration) (*Inspection, error) {
	w := m.watch(s)
	return w.inspection.get(ctx, m.runner, patience, func(ctx context.Context) (*Inspection, error) {
		return m.inspect(ctx, s, &w.history)
	})
}

// Verdict judges everything. It waits as [Monitor.Log] does, for all checks at once.
func (m *Monitor) Verdict(ctx context.Context, patience time.Duration) Verdict {
	var asking sync.WaitGroup
	log := result[*Log]{err: errNotWanted}
	archived := result[archiveState]{err: errNotWanted}
	var backups result[[]Finding]
	var declared result[Declarations]
	if len(m.o.Backups) > 0 {
		asking.Go(func() { backups.value, backups.err = m.backups.get(ctx, m.runner, patience, m.checkBackups) })
	}
	if m.o.Client != nil && slices.ContainsFunc([]string{PartLog, PartArchive, PartBackup}, m.wants) {
		asking.Go(func() { log.value, log.err = m.Log(ctx, patience) })
		asking.Go(func() { archived.value, archived.err = m.archive.get(ctx, m.runner, patience, m.checkArchive) })
		// If the metadata is unreachable, the archive's check waits longer than this one, and has the finding.
		asking.Go(func() { declared.value, declared.err = m.Declarations(ctx, patience) })
	}
	sources := m.Sources()
	seen := make([]sourceResult, len(sources))
	for i, s := range sources {
		s.environ = m.o.Environ
		r := &seen[i]
		r.stage = m.o.databaseStage(s.DB)
		r.Source = s
		r.inspection.err = errNotWanted
		if !slices.Equal(m.o.Parts, []string{PartCapture}) {
			asking.Go(func() { m.inspectFor(ctx, r, patience) })
		}
		if s.Sink != "" {
			check := func(ctx context.Context) (slot, error) { return s.checkSlot(ctx, m.o.LogFlags) }
			asking.Go(func() { r.slot.value, r.slot.err = m.watch(s).slot.get(ctx, m.runner, patience, check) })
		}
	}
	asking.Wait()
	v := newVerdict(withSetback(m.logPart(log), seen), viewsPart(seen), reactionsPart(seen), capturePart(seen), m.archivePart(log, archived), servicesPart(seen, declared.value.forVerdict()), m.backupPart(backups, archived))
	if log.err == nil && log.value.Sight == InDatabase {
		log.value.nameProcesses(&v.Parts[0], seen)
	}
	for i := range v.Parts {
		m.o.tailor(&v.Parts[i], sources)
	}
	v = newVerdict(slices.DeleteFunc(v.Parts, func(p Part) bool { return !m.wants(p.Name) })...).withoutSkipped(&m.o)
	v.Log = log.value
	v.Provisional = log.pending() || archived.pending() || backups.pending() || declared.pending() || slices.ContainsFunc(seen, sourceResult.provisional)
	return v
}

// inspectFor sets the inspection of a result. If the source can't be read, its commands still need their addresses.
func (m *Monitor) inspectFor(ctx context.Context, r *sourceResult, patience time.Duration) {
	r.inspection.value, r.inspection.err = m.Inspect(ctx, r.Source, patience)
	if r.inspection.err == nil || r.Sink == "" {
		return
	}
	if sink, err := r.Load(); err == nil {
		r.Source = m.Addressed(r.Source, sink)
	}
}

// errNotWanted is the result of a check that no part of the verdict needs.
var errNotWanted = errors.New("it was not asked for")

func (m *Monitor) wants(part string) bool {
	return m.o.Parts == nil || slices.Contains(m.o.Parts, part)
}

// Final is [Monitor.Verdict] for a caller that asks only once. It waits for all checks, and watches
// the views that are behind until it can tell whether they move. If ctx ends first, it also returns
// what it knows by then.
func (m *Monitor) Final(ctx context.Context) (Verdict, error) {
	for end := time.Now().Add(m.o.Timeout + 2*marksMax + restMin + stillMax); ; {
		v := m.Verdict(ctx, restMin) // a slow check must not keep the others from being repeated
		if !v.Provisional || time.Now().After(end) {
			return v, context.Cause(ctx)
		}
		if err := retry.Sleep(ctx, restMin/10); err != nil {
			return v, err
		}
	}
}

// result is what a probe has returned.
type result[T any] struct {
	value T
	err   error
}

func (r result[T]) pending() bool { return errors.Is(r.err, ErrPending) }

type sourceResult struct {
	Source
	inspection result[*Inspection]
	slot       result[slot]
	stage      stage // of the finding if it is unreadable
}

func (r sourceResult) provisional() bool {
	if r.inspection.pending() || r.slot.pending() {
		return true
	}
	return r.inspection.err == nil && slices.ContainsFunc(r.inspection.value.Views, func(v View) bool { return v.watching })
}
