package console

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/gateway/caller"
	"github.com/waltz-log/waltz/internal/ops/admin"
	"github.com/waltz-log/waltz/internal/ops/admin/adminrpc"
	"github.com/waltz-log/waltz/internal/ops/health"
	"github.com/waltz-log/waltz/internal/ops/sinkfile"
	"github.com/waltz-log/waltz/internal/rpc/policy"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

// served is a console of a log in this process.
type served struct {
	Options
	Sources []health.Source
	log     string // its address
}

func serve(t *testing.T, sources ...health.Source) served {
	w, err := embedded.Open(t.Context(), embedded.Options{Dir: t.TempDir(), Partitions: 2, Listen: "127.0.0.1:0"})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, w.Transport().Close()) })
	s := served{Options{Observer: new(adminrpc.Observer)}, sources, "waltz://" + w.Addr().String()}
	s.Client, err = waltz.Dial(t.Context(), s.log, waltz.Options{GRPC: []grpc.DialOption{s.Observer.DialOption()}})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.Client.Close()) })
	return s
}

// call asks a new console, which has no earlier answers.
func (s served) call(method, path string) *httptest.ResponseRecorder {
	s.Monitor = health.NewMonitor(health.Options{Client: s.Client, Observer: s.Observer, Sources: func() []health.Source { return s.Sources }})
	defer s.Monitor.Close()
	w := httptest.NewRecorder()
	New(s.Options).ServeHTTP(w, httptest.NewRequest(method, path, nil))
	return w
}

func get[T any](t require.TestingT, s served, path string) (answer T) {
	w := s.call("GET", path)
	require.Equal(t, http.StatusOK, w.Code, w.Body)
	require.NoError(t, json.Unmarshal(w.Body.Bytes(), &answer))
	return answer
}

// overview returns the first answer that has the state of the log.
func (s served) overview(t *testing.T) (o overview) {
	require.EventuallyWithT(t, func(t *assert.CollectT) {
		o = get[overview](t, s, "/console/overview")
		require.NotEmpty(t, o.Partitions)
	}, patience, often)
	return o
}

func TestPagesAndTraffic(t *testing.T) {
	s := serve(t)
	for path, kind := range map[string]string{"/": "text/html", "/log?partition=1": "text/html", "/views": "text/html", "/assets/main.js": "text/javascript"} {
		w := s.call("GET", path)
		require.Equal(t, http.StatusOK, w.Code, path)
		require.Contains(t, w.Header().Get("Content-Type"), kind)
		require.Contains(t, w.Header().Get("Content-Security-Policy"), "default-src 'none'")
	}
	for _, path := range []string{"/nothing", "/assets/nothing.js", "/assets/..%2fpages.go", "/console/views/0", "/console/views/-1/rows"} {
		require.Equal(t, http.StatusNotFound, s.call("GET", path).Code, path)
	}
	require.Equal(t, http.StatusMethodNotAllowed, s.call("POST", "/console/overview").Code)

	require.Equal(t, health.OneProcess, s.overview(t).Sight, "the client has made no call yet")

	// The traffic is that of another client.
	other, err := waltz.Dial(t.Context(), s.log, waltz.Options{})
	require.NoError(t, err)
	defer other.Close()
	for i := range 4 {
		_, err := other.Append(t.Context(), 1, waltz.Transaction{Locks: []waltz.Lock{waltz.LockName("seat").ID(1).Write()}})
		require.Equal(t, i > 0, err != nil, err)
	}
	require.EventuallyWithT(t, func(t *assert.CollectT) {
		sample := get[traffic](t, s, "/console/traffic")
		require.Equal(t, []*waltz.ID{new(waltz.None), new(waltz.ID(0))}, sample.Marks)
		require.Len(t, sample.Servers, 1)
		for _, counts := range sample.Servers {
			require.EqualValues(t, 3, counts.Conflicts)
			require.Contains(t, counts.Latency, uint64(1))
		}
	}, patience, often)
	o := s.overview(t)
	require.Equal(t, health.OK, o.Verdict.Parts[0].Level)
	require.Equal(t, []any{health.OneProcess, admin.OK}, []any{o.Sight, o.Health})
	require.Equal(t, []partition{{Health: admin.OK, Mark: new(waltz.None)}, {Health: admin.OK, Mark: new(waltz.ID(0))}}, o.Partitions)
}

func TestViewsOnSQLite(t *testing.T) {
	checkViews(t, "sqlite://"+filepath.Join(t.TempDir(), "shop.db"), sqlite.At)
}

func TestViewsOnPostgreSQL(t *testing.T) {
	testrun.Long(t)
	checkViews(t, dbtest.PostgreSQL(t).NewDatabase(t), postgres.At, "CREATE ROLE viewer LOGIN PASSWORD 'secret' IN ROLE pg_read_all_data")
}

func TestViewsOnMariaDB(t *testing.T) {
	testrun.Long(t)
	checkViews(t, dbtest.MariaDB(t).NewDatabase(t), mysql.At, "CREATE USER viewer IDENTIFIED BY 'secret'", "GRANT SELECT ON *.* TO viewer")
}

// checkViews fills a database with two versions of a service and two of a sink. The statements, if there are
// any, make a user who may only read.
func checkViews(t *testing.T, db string, at func(string) service.Database, makeViewer ...string) {
	dir := t.TempDir()
	file := writeSink(t, dir, db, 1, "dead_letter")
	s := serve(t, health.Source{DB: db}, health.Source{File: sinkfile.File{}, Sink: file})
	require.Empty(t, get[health.Inspection](t, s, "/console/views/0").Views)
	require.Contains(t, get[health.Inspection](t, s, "/console/views/1").Findings[0].Command, `waltz sink run '`+dir+`/shop'\''s sales.yaml'`)

	first := openShop(t, service.Options{Log: s.log, Database: at(db)}, false)
	for i := range int64(25) {
		first.order(t, i, fmt.Sprintf("item %02d", i))
	}
	require.NoError(t, first.CatchUp(t.Context()))
	require.EventuallyWithT(t, func(t *assert.CollectT) {
		require.EqualValues(t, 25, get[health.Inspection](t, s, "/console/views/0").Views[0].Applied)
	}, patience, often)
	first.stop()
	spoilt := spoil(t, s.Client)
	openShop(t, service.Options{Log: s.log, Database: at(db), Version: 2}, false)
	require.NoError(t, runSink(t, file, s.Client))

	var state health.Inspection
	require.EventuallyWithT(t, func(t *assert.CollectT) {
		state = get[health.Inspection](t, s, "/console/views/0")
		require.Len(t, state.Letters, 1)
		for _, v := range state.Views {
			require.NotNil(t, v.Behind, "the log has not told its marks in time")
		}
	}, patience, often)
	require.Empty(t, state.Findings)
	require.Len(t, state.Views, 2, "the sink is a source of its own")
	require.Equal(t, []health.Lagging{{Next: spoilt, Behind: 1}}, state.Views[0].Lagging)
	require.Contains(t, state.Views[1].Place, "_v2")
	require.Equal(t, []any{2, int64(0), 1}, []any{state.Views[1].Version, *state.Views[1].Behind, state.Views[1].Dead})
	require.Equal(t, []any{spoilt, markup, "decode"}, []any{state.Letters[0].ID, state.Letters[0].Key, state.Letters[0].Code})
	require.Regexp(t, `^waltz dead retry --db (sqlite:///\S+/shop_v2.db|"\$DB_V2") --view shop --partition 0 --id 25 `, state.Letters[0].Retry)

	require.Equal(t, []string{"best_sellers", "items", "sold"}, get[health.Inspection](t, s, "/console/views/1").Reports)
	for table, want := range map[string]int{"best_sellers": rowsMax, "items": 1, "sold": rowsMax} {
		r := get[report](t, s, "/console/views/1/rows?table="+table)
		require.Len(t, r.Rows, want, table)
		require.Equal(t, want == rowsMax, r.More)
	}
	require.Equal(t, []*string{new("item 01"), new("2"), new("1")}, get[report](t, s, "/console/views/1/rows?table=sold").Rows[1])
	require.Contains(t, s.call("GET", "/console/views/1/rows?table=waltz_sinks").Body.String(), "the file has no table")

	require.Error(t, runSink(t, writeSink(t, dir, db, 2, "stop"), s.Client))
	versions := get[health.Inspection](t, s, "/console/views/1").Views
	require.Equal(t, []any{"active", 1, "building", true}, []any{versions[0].Role, versions[0].Dead, versions[1].Role, versions[1].Stopped})
	require.Contains(t, versions[1].Findings[0].Text, "stopped before transaction 25 (SINK_DATA)")

	if len(makeViewer) > 0 {
		require.NoError(t, sqldb.Exec(t.Context(), db, makeViewer...))
		u, err := url.Parse(db)
		require.NoError(t, err)
		u.User = url.UserPassword("viewer", "secret")
		s.Sources = []health.Source{{DB: u.String()}, {File: sinkfile.File{}, Sink: writeSink(t, dir, u.String(), 1, "dead_letter")}}
		state = get[health.Inspection](t, s, "/console/views/0")
		require.Equal(t, []int{2, 1, 0}, []int{len(state.Views), len(state.Letters), len(state.Findings)})
		require.Len(t, get[health.Inspection](t, s, "/console/views/1").Views, 2)
		require.Len(t, get[report](t, s, "/console/views/1/rows?table=best_sellers").Rows, rowsMax)
	}

	elsewhere := get[health.Inspection](t, serve(t, health.Source{DB: db}), "/console/views/0").Views[0]
	require.True(t, elsewhere.Foreign)
	require.Nil(t, elsewhere.Behind)
}

func TestTaskOfAVersionWithItsOwnDatabase(t *testing.T) {
	db := "sqlite://" + filepath.Join(t.TempDir(), "shop.db")
	s := serve(t, health.Source{DB: db})
	openShop(t, service.Options{Log: s.log, Database: sqlite.At(db), Version: 3, OwnDatabase: true}, true).order(t, 1, markup)
	require.EventuallyWithT(t, func(t *assert.CollectT) {
		state := get[health.Inspection](t, s, "/console/views/0")
		require.Len(t, state.Reactions, 2)
		require.Len(t, state.Reactions[1].Tasks, 1)
		require.Equal(t, 3, state.Views[0].Version)
		require.Equal(t, "the carrier refuses "+markup, state.Reactions[1].Tasks[0].Error)
		require.Contains(t, state.Reactions[1].Tasks[0].Retry, `--log "$LOG" --service shop --reaction ship --partition 0 --id `)
	}, patience, often)
}

func TestNothingIsCreatedAndNoPasswordIsShown(t *testing.T) {
	const password = "Tr0ub4dor"
	dir, closed := t.TempDir(), dbtest.FreeAddress(t)
	empty := filepath.Join(dir, "empty")
	require.NoError(t, os.Mkdir(empty, 0o755))
	wrong := filepath.Join(dir, "wrong.yaml")
	require.NoError(t, os.WriteFile(wrong, []byte("sink: a\ntargets: postgres://app:"+password+"@"+closed+"/app\n"), 0o600))
	sources := []health.Source{{File: sinkfile.File{}, Sink: wrong}}
	for _, db := range []string{
		"sqlite://" + filepath.Join(empty, "no.db"),
		"postgres://app:" + password + "@" + closed + "/app", "postgres://" + closed + "/app?password=" + password, "mysql://app:" + password + "@" + closed + "/app",
	} {
		sources = append(sources, health.Source{DB: db}, health.Source{File: sinkfile.File{}, Sink: writeSink(t, t.TempDir(), db, 1, "stop")})
	}
	s := serve(t, sources...)
	require.NotContains(t, s.call("GET", "/console/views").Body.String(), password)
	require.NotContains(t, s.call("GET", "/console/verdict").Body.String(), password)
	for i := range sources {
		w := s.call("GET", fmt.Sprint("/console/views/", i))
		require.Equal(t, i == 1 || i == 2, w.Code == http.StatusOK, w.Body)
		require.NotContains(t, w.Body.String(), password)
		require.NotContains(t, s.call("GET", fmt.Sprintf("/console/views/%d/rows?table=sold", i)).Body.String(), password)
	}
	files, err := os.ReadDir(empty)
	require.NoError(t, err)
	require.Empty(t, files)
}

func TestBrokenMaterializedView(t *testing.T) {
	db := "sqlite://" + filepath.Join(t.TempDir(), "shop.db")
	file := writeSink(t, t.TempDir(), db, 1, "{ views: mark_broken }")
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	failing := "  - { view: sizes, materialized: true, sql: SELECT abs(quantity - quantity - 9223372036854775807 - 1) AS size FROM sold }\n"
	require.NoError(t, os.WriteFile(file, append(text, failing...), 0o600))
	s := serve(t, health.Source{File: sinkfile.File{}, Sink: file})
	openShop(t, service.Options{Log: s.log, Database: sqlite.At(db)}, false).order(t, 1, "tea")
	require.NoError(t, runSink(t, file, s.Client))

	v := get[health.Inspection](t, s, "/console/views/0").Views[0]
	require.True(t, v.Broken)
	require.Equal(t, []any{health.Bad, "sizes"}, []any{v.Findings[0].Level, v.Findings[0].About})
	require.Contains(t, s.call("GET", "/console/views/0/rows?table=sizes").Body.String(), "is broken")
	require.Len(t, get[report](t, s, "/console/views/0/rows?table=best_sellers").Rows, 1)

	// The verdict has the reason only for a caller who may read the data.
	s.Monitor = health.NewMonitor(health.Options{Client: s.Client, Observer: s.Observer, Sources: func() []health.Source { return s.Sources }})
	defer s.Monitor.Close()
	for _, roles := range []caller.Caller{{Roles: onlyAdmin{}}, {}} {
		require.EventuallyWithT(t, func(t *assert.CollectT) {
			v, err := (&console{s.Options}).verdict(caller.NewContext(context.Background(), roles), nil)
			require.NoError(t, err)
			sent, err := json.Marshal(v)
			require.NoError(t, err)
			require.Equal(t, roles.Roles == nil, strings.Contains(string(sent), "sizes"))
			var verdict health.Verdict
			require.NoError(t, json.Unmarshal(sent, &verdict))
			views := verdict.Parts[1]
			require.Equal(t, health.Bad, views.Level)
			require.Equal(t, roles.Roles == nil, strings.Contains(views.Findings[0].About, "sizes"))
		}, patience, often)
	}
}

// onlyAdmin are the roles of a caller who may not read.
type onlyAdmin struct{ caller.Roles }

func (onlyAdmin) Allows(n policy.Need) bool { return n.Roles&policy.Admin != 0 }

// onlyPartition are the roles of a caller who may read one partition.
type onlyPartition struct {
	caller.Roles
	partition waltz.Partition
}

func (o onlyPartition) Allows(n policy.Need) bool { return n == policy.Read.In(o.partition) }

func TestThePagesLearnWhichPartitionsTheCallerMayRead(t *testing.T) {
	s := serve(t)
	require.Equal(t, []waltz.Partition{0, 1}, get[about](t, s, "/console/about").Readable)

	answer, err := (&console{s.Options}).about(caller.NewContext(t.Context(), caller.Caller{Roles: onlyPartition{partition: 1}}), nil)
	require.NoError(t, err)
	require.Equal(t, []waltz.Partition{1}, answer.(about).Readable)
}

func TestEqualRequestsShareAnAnswer(t *testing.T) {
	calls := 0
	read := share(time.Hour, func(context.Context, *http.Request) (any, error) {
		calls++
		return calls, nil
	})
	for i, path := range []string{"/a", "/b", "/a", "/b"} {
		answer, err := read(t.Context(), httptest.NewRequest("GET", path, nil))
		require.NoError(t, err)
		require.Equal(t, 1+i%2, answer)
	}
}
