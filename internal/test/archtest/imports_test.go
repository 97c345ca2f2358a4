package archtest

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// arrow is a rule: packages that match from must not import packages that match to. If deep
// is set, they must not import them indirectly either. The rule ignores the packages in
// except.
type arrow struct {
	from, to []string
	except   []string
	deep     bool
	why      string
}

// outside lists packages that a protocol core must not import. With them, its behaviour
// could depend on something else than its events.
var outside = []string{
	"context", "crypto/rand", "database/...", "google.golang.org/grpc/...", "io/fs", "log/...", "math/rand/...",
	"net/...", "os/...", "runtime/...", "sync/...", "syscall", "testing/...", "time",
}

// systemPackages are the packages that clients reach only over the network.
var systemPackages = []string{"server/...", "storage/...", "metadata/...", "embedded/..."}

var arrows = []arrow{
	// Protocol cores.
	{
		from: []string{"internal/core/...", "internal/base/probe", "waltz/internal/monitor", parts + "running/lifecycle"},
		to:   slices.Concat(outside, []string{"waltz/...", "proto/...", "internal/rpc/...", "internal/base/vfs"}),
		why:  "a protocol core is pure: events in, outputs out, so that transcripts and simulation can drive it",
	},
	{
		from: []string{"internal/matview/ivm", "internal/matview/sqltree"},
		to:   outside,
		why:  "the planner of materialized views is pure, so that transcripts can test it and sink plan needs no database",
	},
	{
		from: []string{"internal/matview/verify"},
		to:   []string{"internal/matview/ivm", "internal/matview/sqltree"},
		deep: true,
		why:  "a check that shared code with the compiler would repeat its mistakes",
	},
	{
		from: []string{"internal/matview/..."},
		to: []string{
			"sinks/...", "internal/text/yamlfile", "cel.dev/cel-go/...",
			"applier/postgres", "applier/mysql", "applier/sqlite", "github.com/jackc/...", "github.com/go-sql-driver/...", "modernc.org/...",
		},
		deep: true,
		why:  "the engine of materialized views serves any owner of tables, so it knows no sink file and links no driver",
	},
	{
		from:   []string{"internal/base/txn", "internal/base/record"},
		to:     outside,
		except: []string{"time"},
		why:    "the vocabulary and the record format do no I/O and hold no state",
	},
	{
		from: []string{"internal/sql/sqldialect", "internal/sql/sqllex"},
		to:   outside,
		why:  "dialects and the lexer only know how SQL is written",
	},
	{
		from: []string{"internal/base/txn"},
		to:   []string{module + "/..."},
		why:  "the vocabulary is a leaf",
	},

	{
		from: []string{"waltz", "txcontext", "cmd/...", "examples/..."},
		to:   []string{"internal/test/..."},
		deep: true,
		why:  "test tools are never shipped",
	},

	// Public packages.
	{
		from: []string{"waltz", "txcontext", "applier/service"},
		to:   []string{"internal/core/...", "internal/rpc/storagewire", "proto/storagepb"},
		deep: true,
		why:  "a client speaks to servers only, so it needs nothing of the storage protocol",
	},
	{
		from: []string{"server/...", "embedded"},
		to:   []string{"internal/ops/admin", "internal/ops/admin/adminrpc", "internal/core/placement"},
		deep: true,
		why:  "the operators' tools ask the server, not the other way round",
	},
	{
		from: []string{"waltz/..."}, except: []string{"waltz/waltztest"},
		to:   slices.Concat(systemPackages, []string{"txcontext/...", "applier/...", "sinks/...", "migrations/...", "cmd/..."}),
		deep: true,
		why:  "the client only knows the contract; applications pass other address schemes to Dial",
	},
	{
		from: []string{"txcontext/...", "applier/...", "sinks/..."},
		to:   systemPackages,
		deep: true,
		why:  "packages for applications must not depend on how the log is stored",
	},
	{
		from: []string{"txcontext/..."},
		to:   []string{"applier/...", "migrations/...", "sinks/..."},
		deep: true,
		why:  "a transaction context sees its view through txcontext.View only",
	},
	{
		from: []string{"applier"}, except: []string{"applier/driver"},
		to:   []string{"applier/*", "github.com/jackc/pgx/...", "github.com/go-sql-driver/mysql/...", "modernc.org/sqlite/..."},
		deep: true,
		why:  "an application imports only its own database's driver",
	},
	{
		from: []string{"applier/*", "embedded/...", "pglog", "sinks/...", "waltz/waltztest", "examples/credit", "examples/ledger"},
		to:   []string{"applier/service/..."}, except: []string{"applier/service"},
		deep: true,
		why:  "only a program with a declared service compiles the declared services",
	},
	{
		from: []string{"applier/...", "embedded/...", "server/...", "storage/...", "metadata/..."},
		to:   []string{"internal/sqldb"},
		deep: true,
		why:  "sqldb links the drivers of all databases",
	},
	{
		from: []string{"applier/service", "applier/service/reports", "internal/sql/schema", "internal/sql/sqltable"},
		to:   []string{"github.com/jackc/pgx/...", "github.com/go-sql-driver/mysql/...", "modernc.org/sqlite/..."},
		deep: true,
		why:  "a service links only the driver that it names",
	},
	{
		from: []string{"applier/...", "internal/sql/schema", "internal/sql/sqltable"},
		to:   []string{"sinks/...", "cel.dev/cel-go/..."},
		deep: true,
		why:  "a service shares types and writers with sinks, but links no CEL",
	},
	{
		from:   []string{"applier/...", "internal/sql/schema", "internal/sql/sqltable"},
		except: []string{"applier/service/reports", "applier/service/internal/applying/materialize"},
		to:     []string{"internal/matview/...", "github.com/sqlc-dev/oliphant/..."},
		deep:   true,
		why:    "only a program that imports applier/service/reports links the SQL parser",
	},
	{
		from: []string{"app"},
		to:   []string{"sinks/...", "cel.dev/cel-go/...", "github.com/sqlc-dev/oliphant/...", "internal/gateway/..."},
		deep: true,
		why:  "a service has the status, but links no CEL, no SQL parser and no console for it",
	},
	{
		from: []string{"migrations"},
		to:   []string{"github.com/jackc/pgx/...", "github.com/go-sql-driver/mysql/...", "modernc.org/sqlite/..."},
		deep: true,
		why:  "migrations take a *sql.DB; the driver is the application's",
	},
	{
		from: []string{"server/..."},
		to:   []string{"storage/...", "waltz/...", "embedded/...", "cmd/..."},
		why:  "server and storage meet in proto/storagepb and internal/core/session only; clients are on the other side of the wire",
	},
	{
		from: []string{"storage/..."},
		to:   []string{"server/...", "waltz/...", "metadata/...", "embedded/...", "cmd/..."},
		why:  "a storage only answers calls, and calls nobody itself",
	},
	{
		from: []string{"storage/..."}, except: []string{"storage/host"},
		to:   []string{"storage/host", "google.golang.org/...", "github.com/prometheus/...", "proto/...", "internal/rpc/wire"},
		deep: true,
		why:  "the engine of a storage knows nothing of the network; storage/host serves it",
	},
	{
		from: []string{"metadata/..."},
		to:   []string{"server/...", "storage/...", "embedded/...", "cmd/...", "proto/..."},
		why:  "the metadata must not depend on the programs that use it",
	},
	{
		from: []string{"metadata/..."}, except: []string{"metadata/zk"},
		to:  []string{"waltz/..."},
		why: "the metadata knows no clients; only zk has an address scheme for them",
	},
	{
		from: []string{"internal/backup/..."},
		to:   []string{"server/...", "storage/...", "embedded/...", "txcontext/...", "applier/...", "cmd/..."},
		deep: true,
		why:  "a backup is a client of the log, and needs no more than the role to read",
	},
	{
		from:   []string{"waltz/...", "embedded/...", "applier/...", "sinks/...", "internal/backup", "internal/backup/restore", "server/...", "internal/archive"},
		except: []string{"embedded/s3archive"},
		to:     []string{"github.com/minio/..."},
		deep:   true,
		why:    "only the command line, and a program that imports embedded/s3archive, link the S3 library",
	},
	{
		from: []string{"examples/..."}, except: []string{"metadata/zk"}, // for its address scheme
		to:  []string{"internal/...", "*/internal/...", "*/*/internal/...", "proto/...", "server/...", "storage/...", "metadata/..."},
		why: "an example is written as an application would be, on the public API",
	},

	// Libraries that only some packages may use.
	{
		from: []string{"*/..."}, except: []string{"metadata/zk"},
		to:  []string{"github.com/go-zookeeper/..."},
		why: "only metadata/zk talks to ZooKeeper",
	},
	{
		from: []string{"*/..."}, except: []string{"internal/text/textfile", "examples/..."},
		to:  []string{"golang.org/x/text/encoding/..."},
		why: "only textfile turns bytes into text, so that all files are read alike",
	},
	{
		from: []string{"*/..."}, except: []string{"migrations/...", "internal/pglog/logdb", "examples/..."},
		to:  []string{"github.com/pressly/goose/..."},
		why: "only migrations, and an application's own, know the migration library",
	},
	{
		from: []string{"waltz/...", "txcontext/...", "applier/...", "embedded/...", "sinks/..."}, except: []string{"applier/tracing"},
		to:   []string{"go.opentelemetry.io/..."},
		deep: true,
		why:  "only an application that imports applier/tracing links OpenTelemetry",
	},
	{
		from: []string{"*/..."}, except: []string{"cmd/...", "examples/...", "bench/..."},
		to:  []string{"github.com/spf13/..."},
		why: "libraries have no command line",
	},
}

func TestArrows(t *testing.T) {
	g := project(t)
	for _, p := range g.own {
		for _, a := range arrows {
			if !matches(p.shortPath(), a.from) || matches(p.shortPath(), a.except) {
				continue
			}
			imports := p.Imports
			if a.deep {
				imports = p.Deps
			}
			for _, imp := range imports {
				inFrom := matches(shortPath(imp), a.from)
				excepted := matches(shortPath(imp), a.except)
				if a.forbids(imp) && !inFrom && !excepted {
					t.Errorf("%s imports %s: %s", p.shortPath(), shortPath(imp), a.why)
				}
			}
		}
	}
}

// forbids reports whether an import matches the arrow's to, by its import path or by its
// path inside this module.
func (a arrow) forbids(imp string) bool {
	return matches(imp, a.to) || imp != shortPath(imp) && matches(shortPath(imp), a.to)
}

// A rule about a package that does not exist protects nothing. So every package in the
// rules must exist.
func TestArrowsNameRealPackages(t *testing.T) {
	g := project(t)
	for _, a := range arrows {
		for _, from := range slices.Concat(a.from, a.except) {
			found := slices.ContainsFunc(g.own, func(p pkg) bool { return matches(p.shortPath(), []string{from}) })
			_, external := g.all[from]
			if !found && !external {
				t.Errorf("rule %q names %s, which does not exist", a.why, from)
			}
		}
	}
}

// lightModules are the modules that an application gets with the client: gRPC and little
// else. Think twice before you add one.
var lightModules = []string{
	module,
	"github.com/cenkalti/backoff/v7",
	"github.com/google/uuid",        // gRPC's module requires it, too
	"github.com/klauspost/cpuid/v2", // xxh3's
	"github.com/zeebo/xxh3",
	"golang.org/x/net",
	"golang.org/x/sync",
	"golang.org/x/sys",
	"golang.org/x/text",
	"google.golang.org/genproto/googleapis/rpc",
	"google.golang.org/grpc",
	"google.golang.org/protobuf",
}

func TestClientSideIsLight(t *testing.T) {
	g := project(t)
	for _, client := range []string{"waltz", "txcontext"} {
		p, ok := g.all[module+"/"+client]
		require.True(t, ok, client)
		for _, dep := range p.Deps {
			d := g.all[dep]
			if d.Module != nil && !slices.Contains(lightModules, d.Module.Path) {
				t.Errorf("%s depends on %s of module %s: an application that imports it must stay light", client, dep, d.Module.Path)
			}
		}
	}
}

// wireFiles are the files that may use generated types. They translate these types, or
// serve or call gRPC methods.
var wireFiles = []string{
	"internal/rpc/wire/*.go",
	"internal/rpc/storagewire/*.go",
	"server/*.go", // the package server is the gRPC service; the rest is below server/internal
	"storage/host/*.go",
	"internal/rpc/storageclient/*.go",
	"waltz/dial.go", "waltz/declarations.go", "waltz/link.go", "waltz/ask.go", "waltz/ancestors.go", "waltz/reserve.go", "waltz/retention.go", "waltz/seal.go", // each makes one kind of call
	"internal/ops/admin/adminrpc/*.go", // both ends of proto/adminpb
	"waltz/internal/codec/*.go",
	"waltz/waltztest/proxy.go", // a proxy that causes faults between client and server
	"proto/*/*.go",
}

func TestGeneratedTypesStayAtTheWire(t *testing.T) {
	top, err := filepath.Abs(root)
	require.NoError(t, err)
	for _, p := range project(t).own {
		for _, file := range p.files(false) {
			rel, err := filepath.Rel(top, file)
			require.NoError(t, err)
			if matches(rel, wireFiles) {
				continue
			}
			for _, imp := range fileImports(t, file) {
				if strings.HasPrefix(imp, module+"/proto/") {
					t.Errorf("%s imports %s: generated types stay in internal/rpc/wire and the gRPC files", rel, shortPath(imp))
				}
			}
		}
	}
}

func fileImports(t *testing.T, file string) []string {
	t.Helper()
	f, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.ImportsOnly)
	require.NoError(t, err)
	var imports []string
	for _, spec := range f.Imports {
		imp, err := strconv.Unquote(spec.Path.Value)
		require.NoError(t, err)
		imports = append(imports, imp)
	}
	return imports
}

// testsIn returns the names of a file's test functions.
func testsIn(t *testing.T, file string) []string {
	t.Helper()
	f, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.SkipObjectResolution)
	require.NoError(t, err)
	var names []string
	for _, decl := range f.Decls {
		if fn, ok := decl.(*ast.FuncDecl); ok && fn.Recv == nil && strings.HasPrefix(fn.Name.Name, "Test") {
			names = append(names, fn.Name.Name)
		}
	}
	return names
}
