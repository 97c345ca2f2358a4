// Package docs runs what its pages show. Every listing is a region of a file, every shell block
// is executed as a stranger would, in an empty folder, and every output is compared. What the
// reader does not see is in comments in front of the blocks; see event.
package docs

import (
	"bytes"
	"context"
	"database/sql"
	"fmt"
	"maps"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/internal/lab/torture/localcluster"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

var servers dbtest.Servers

func TestMain(m *testing.M) {
	code, called := asGrpcurl()
	if !called {
		code = run(m)
	}
	os.Exit(code)
}

// tools is the folder of grpcurl, and of what make builds.
var tools string

func run(m *testing.M) int {
	dir, err := os.MkdirTemp("", "waltz-docs-")
	if err != nil {
		panic(err)
	}
	tools = dir
	if err := installGrpcurl(dir); err != nil {
		panic(err)
	}
	code := servers.Run(m)
	if err := os.RemoveAll(dir); err != nil {
		panic(err)
	}
	return code
}

const readme = "../README.md"

// untested are the pages whose commands change the machine, need another release, or measure for minutes.
var untested = []string{"install.md", "operating/upgrading.md", "performance.md"}

// pages returns the README, and the other pages of the manual and of the examples that are tested.
func pages(t *testing.T) []string {
	all := []string{readme}
	for _, pattern := range []string{"*.md", "*/*.md", "../examples/*/README.md"} {
		found, err := filepath.Glob(pattern)
		require.NoError(t, err)
		require.NotEmpty(t, found)
		all = append(all, found...)
	}
	return slices.DeleteFunc(all, func(page string) bool { return slices.Contains(untested, page) })
}

// event is a fenced block, or a comment, of a page:
//
//	<!-- from FILE -->         the block is a region of FILE, as it is
//	<!-- as NAME until URL --> the shell block runs until it is stopped, and URL answers
//	<!-- stop NAME -->         no block: Ctrl-C for that
//	<!-- save FILE -->         no block: the listing before it is saved as FILE
//	<!-- take TEXT from RE --> no block: from here on, TEXT stands for what RE's group matches in the last output
//	<!-- charged NAME... -->   no block: the provider of examples/billing has charged just these customers, each once
//	<!-- fails -->             the shell block ends with an error
//	<!-- run in FOLDER -->     this shell block and those after it start in FOLDER
//	<!-- on DATABASE -->       the SQL block is run on postgres or mysql as who may do everything,
//	                           or at the address that the page has exported in a variable of that name
//
// A text block is what the shell block before it prints, with its errors if it fails, or what the SQL block selects;
// … stands for anything. A shell block that is one export also applies to the blocks after it.
type event struct {
	page      string
	line      int
	directive []string
	language  string
	text      string
}

func (e event) String() string { return fmt.Sprintf("%s:%d", e.page, e.line) }

var eventPattern = regexp.MustCompile("(?ms)^(?:<!-- ([^\n]*) -->\n)?```(\\w*)\n(.*?)^```$|^<!-- ((?:stop|save|take|charged) [^\n]*) -->$")

func events(t *testing.T, page string) (all []event) {
	t.Helper()
	text := readFile(t, page)
	for _, m := range eventPattern.FindAllStringSubmatchIndex(text, -1) {
		group := func(n int) string {
			if m[2*n] < 0 {
				return ""
			}
			return text[m[2*n]:m[2*n+1]]
		}
		all = append(all, event{
			page: page, line: 1 + strings.Count(text[:m[0]], "\n"),
			directive: strings.Fields(group(1) + group(4)), language: group(2), text: group(3),
		})
	}
	return all
}

// Every listing is in the program, verbatim.
func TestListings(t *testing.T) {
	for _, page := range pages(t) {
		for _, e := range events(t, page) {
			switch {
			case len(e.directive) == 2 && e.directive[0] == "from":
				file, err := os.ReadFile(filepath.Join("..", e.directive[1]))
				require.NoError(t, err, e)
				require.True(t, strings.Contains("\n"+string(file), "\n"+e.text), "%s is not as in %s:\n%s", e, e.directive[1], e.text)
			case e.language == "go" || e.language == "sql" && len(e.directive) == 0:
				t.Errorf("%s: a listing without a file is not tested", e)
			}
		}
	}
}

// sequels has, for a page, the one that continues with its files and processes.
var sequels = map[string]string{
	"sinks/tutorial.md":     "sinks/versions.md",
	"production/running.md": "operating/backup.md",
	"operating/backup.md":   "runbooks/log-lost.md",
}

// Every command of the README does what it says.
func TestCommands(t *testing.T) {
	testrun.Long(t)
	install(t, "./cmd/waltz")
	testCommands(t, []string{readme})
}

// So does every command of the other pages, except for those that have their own test.
func TestCommandsOfLongPages(t *testing.T) {
	testrun.Long(t)
	install(t, "./cmd/waltz", "./examples/ledger")
	testedAlone := []string{readme, contextsTutorial, contextsDatabases}
	testCommands(t, slices.DeleteFunc(pages(t), func(page string) bool { return slices.Contains(testedAlone, page) }))
}

func testCommands(t *testing.T, pages []string) {
	testWithSequels(t, pages, sequels)
}

// testWithSequels also runs the pages of the last release, so keep the addresses of a reader and the
// entries of untested that those need.
func testWithSequels(t *testing.T, pages []string, sequels map[string]string) {
	for _, page := range pages {
		all := events(t, page)
		for sequel := sequels[page]; sequel != ""; sequel = sequels[sequel] {
			all = append(all, events(t, sequel)...)
		}
		isSequel := slices.Contains(slices.Collect(maps.Values(sequels)), page)
		if isSequel || !slices.ContainsFunc(all, func(e event) bool { return e.language == "sh" }) {
			continue
		}
		t.Run(page, func(t *testing.T) {
			t.Parallel()
			r := newReader(t)
			r.useCheckout()
			r.read(all)
		})
	}
}

// indexEntry matches a list item that begins with a link. These items are the site's navigation.
var indexEntry = regexp.MustCompile(`(?m)^ *(?:-|\d+\.) \[.+?\]\(([^)#]+\.md)\)`)

// The index lists every page of the manual once, and no former path.
func TestTableOfPages(t *testing.T) {
	const index = "README.md"
	require.Contains(t, readFile(t, readme), "(docs/"+index+")")
	listed := map[string]int{index: 1}
	for _, entry := range indexEntry.FindAllStringSubmatch(readFile(t, index), -1) {
		listed[entry[1]]++
	}

	for _, page := range append(pages(t), untested...) {
		if listed[page] != 1 && !strings.HasPrefix(page, "../") {
			t.Errorf("docs/%s has %d list items that begin with a link to %s: want 1", index, listed[page], page)
		}
	}
}

// The index of the examples links to every example.
func TestTableOfExamples(t *testing.T) {
	text := readFile(t, "../examples/README.md")
	entries, err := os.ReadDir("../examples")
	require.NoError(t, err)
	for _, entry := range entries {
		if entry.IsDir() {
			require.Contains(t, text, "]("+entry.Name()+")")
		}
	}
}

func readFile(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(name)
	require.NoError(t, err)
	return string(text)
}

// reader is a stranger with a terminal or two.
type reader struct {
	*testing.T
	folder   string
	tools    string   // folder of grpcurl, and of what make builds
	where    string   // file with the folder that the last block ended in
	replaced []string // what the page says, and what stands for it here, in turns
	running  map[string]*exec.Cmd
	printed  string
	listing  string              // the last one
	logged   string              // by the processes that were stopped
	urls     map[string]string   // of databases, by kind
	env      []string            // on top of the usual environment
	adapt    func(string) string // changes a shell block before it is run
}

// newReader sits down in an empty folder.
func newReader(t *testing.T) *reader {
	testrun.NeedsProgram(t, "the programs of the manual")
	r := &reader{T: t, folder: t.TempDir(), running: map[string]*exec.Cmd{}}
	r.adapt = func(text string) string { return text }
	r.tools = tools // shared, so that make builds the programs only once
	r.where = filepath.Join(t.TempDir(), "where")
	files := t.TempDir()
	t.Cleanup(func() { // if the page has not come to the command that stops it
		if c, err := localcluster.Open(filepath.Join(files, "cluster")); err == nil {
			require.NoError(t, c.Stop())
		}
	})
	gateway := dbtest.FreeAddress(t)
	r.replaced = []string{
		"127.0.0.1:8080", dbtest.FreeAddress(t), "127.0.0.1:8081", dbtest.FreeAddress(t), "127.0.0.1:7171", dbtest.FreeAddress(t),
		"127.0.0.1:8082", dbtest.FreeAddress(t), "127.0.0.1:9090", dbtest.FreeAddress(t),
		"127.0.0.1:7180", gateway, "localhost:7180", strings.Replace(gateway, "127.0.0.1", "localhost", 1),
		"/tmp/waltz", files, "/var/tmp", files, "bin/waltz", r.tools + "/waltz", "bin/ledger", r.tools + "/ledger",
	}
	t.Cleanup(func() {
		for name := range r.running {
			r.stop(name)
		}
	})
	return r
}

// read follows the events of a page.
func (r *reader) read(all []event) {
	for _, address := range []string{"127.0.0.1:5432/stock_log", "127.0.0.1:5432/stock_check", "127.0.0.1:5432/stock_new"} { // they must match before /stock
		if slices.ContainsFunc(all, func(e event) bool { return strings.Contains(e.text, address) }) {
			r.replaced = append(r.replaced, address, place(servers.PostgreSQL(r.T).NewDatabase(r.T)))
		}
	}
	if slices.ContainsFunc(all, func(e event) bool { return strings.Contains(e.text, "127.0.0.1:5432") }) {
		r.startDatabases()
	}
	for _, address := range []string{"127.0.0.1:5432/billing_restored", "127.0.0.1:5432/billing"} { // the longer one must match first
		if slices.ContainsFunc(all, func(e event) bool { return strings.Contains(e.text, address) }) {
			url := servers.PostgreSQL(r.T).NewDatabase(r.T)
			r.replaced = append(r.replaced, "billing:secret@"+address, dbtest.User+":"+dbtest.Password+"@"+place(url))
		}
	}
	for _, e := range all {
		r.follow(e)
	}
}

// startDatabases has a PostgreSQL and a MariaDB run where the page says they do.
func (r *reader) startDatabases() {
	pg, maria := servers.PostgreSQL(r.T).NewDatabase(r.T), servers.MariaDB(r.T).NewDatabase(r.T)
	r.urls = map[string]string{"postgres": pg, "mysql": maria}
	r.replaced = append(r.replaced,
		"owner:secret", dbtest.User+":"+dbtest.Password,
		"127.0.0.1:5432/stock", place(pg), "127.0.0.1:5432/seats", place(pg), "127.0.0.1:3306/stock", place(maria),
		"127.0.0.1:5432/ledger", place(pg), "127.0.0.1:3306/cards", place(maria),
		"127.0.0.1:5432/orders", place(pg), "127.0.0.1:3306/warehouse", place(maria), "ON stock.", "ON "+database(maria)+".",
	)
}

// place is what stands behind the user in an address, without parameters.
func place(url string) string {
	_, place, _ := strings.Cut(url, "@")
	place, _, _ = strings.Cut(place, "?")
	return place
}

func database(url string) string { return place(url)[strings.Index(place(url), "/")+1:] }

// oneExport matches a block that only sets variables to plain values, which may be in single quotes.
var oneExport = regexp.MustCompile(`^export( \w+=([\w:/@.-]+|'[\w:/@.?&=-]+'))+\n$`)

func (r *reader) follow(e event) {
	replace := strings.NewReplacer(r.replaced...).Replace
	text := replace(e.text)
	switch {
	case e.language == "sh" && len(e.directive) == 4 && e.directive[0] == "as":
		r.start(e, text, e.directive[1], replace(e.directive[3]))
	case e.language == "sh" && len(e.directive) == 3 && e.directive[0] == "run":
		// By its real path the checkout's packages are found in the build cache.
		r.run(e, "cd -P "+e.directive[2]+"\n"+text)
	case e.language == "sh" && slices.Equal(e.directive, []string{"fails"}):
		r.fail(e, text)
	case e.language == "sh" && oneExport.MatchString(text):
		r.env = append(r.env, strings.Fields(strings.ReplaceAll(text, "'", ""))[1:]...)
	case e.language == "sh":
		r.run(e, text)
	case e.language == "text":
		require.Regexp(r, pattern(text), r.printed, "%s: what is printed is another", e)
	case len(e.directive) == 2 && e.directive[0] == "stop":
		require.Contains(r, r.running, e.directive[1], "%s", e)
		r.stop(e.directive[1])
	case len(e.directive) == 2 && e.directive[0] == "on":
		r.query(e, text, e.directive[1])
	case len(e.directive) == 2 && e.directive[0] == "from":
		r.listing = e.text
	case len(e.directive) == 2 && e.directive[0] == "save":
		require.NoError(r, os.WriteFile(filepath.Join(r.dir(), e.directive[1]), []byte(r.listing), 0o600))
	case len(e.directive) == 4 && e.directive[0] == "take":
		found := regexp.MustCompile(e.directive[3]).FindStringSubmatch(r.printed)
		require.Len(r, found, 2, "%s:\n%s", e, r.printed)
		r.replaced = append(r.replaced, e.directive[1], found[1])
	case len(e.directive) > 0 && e.directive[0] == "charged":
		require.ElementsMatch(r, e.directive[1:], r.charges(), "%s:\n%s", e, r.logged)
	}
}

// chargeLine matches what the provider of examples/billing logs for each call.
var chargeLine = regexp.MustCompile(`charged key=(\S+) customer=(\w+)`)

// charges returns the customer of each charge. Like a real provider, it ignores a call with a key that it knows.
func (r *reader) charges() []string {
	byKey := map[string]string{}
	for _, call := range chargeLine.FindAllStringSubmatch(r.logged, -1) {
		byKey[call[1]] = call[2]
	}
	return slices.Collect(maps.Values(byKey))
}

// columns are the spaces between the columns of a table. Their number depends on the values.
var columns = regexp.MustCompile("  +")

// pattern of a printed text.
func pattern(text string) *regexp.Regexp {
	quoted := strings.ReplaceAll(regexp.QuoteMeta(strings.TrimSpace(text)), "…", ".*")
	return regexp.MustCompile(`(?s)^\s*` + columns.ReplaceAllString(quoted, " +") + `\s*$`)
}

// localise replaces the addresses in the reader's own Go files, as in the commands of the page.
func (r *reader) localise(dir string) {
	if dir == r.folder || !strings.HasPrefix(dir, r.folder) {
		return // not the reader's own program
	}
	files, err := filepath.Glob(filepath.Join(dir, "*.go"))
	require.NoError(r, err)
	for _, file := range files {
		text, err := os.ReadFile(file)
		require.NoError(r, err)
		require.NoError(r, os.WriteFile(file, []byte(strings.NewReplacer(r.replaced...).Replace(string(text))), 0o600))
	}
}

// dir returns the folder that the reader is in.
func (r *reader) dir() string {
	if where, err := os.ReadFile(r.where); err == nil {
		return strings.TrimSpace(string(where))
	}
	return r.folder
}

func (r *reader) bash(ctx context.Context, text string) *exec.Cmd {
	c := exec.CommandContext(ctx, "bash", "-euo", "pipefail", "-c", r.adapt(text))
	c.Dir, c.Env = r.dir(), r.environment()
	r.localise(c.Dir)
	return c
}

// goFlags returns the user's flags for the go command. With other flags, it would compile every
// package again.
var goFlags = sync.OnceValues(exec.Command("go", "env", "GOFLAGS").Output)

func (r *reader) environment() []string {
	usual, err := goFlags()
	require.NoError(r, err)

	// Without -vet=off, a page's go test would analyse every package that it imports.
	flags := append(strings.Fields(string(usual)), "-buildvcs=false", "-vet=off")
	for _, flag := range testrun.ProgramFlags() {
		flags = append(flags, "'"+flag+"'") // its value may have spaces
	}

	return slices.Concat(os.Environ(), []string{
		"WHERE=" + r.where, "BIN=" + r.tools, "GOBIN=" + r.tools,
		"PATH=" + r.tools + string(filepath.ListSeparator) + os.Getenv("PATH"),
		"GOFLAGS=" + strings.Join(flags, " "),
		// Sums of modules are those of this module's go.sum, checked when they were loaded.
		"GONOSUMDB=*", "GOWORK=off",
	}, r.env)
}

// commandMax is enough for a build with an empty cache.
const commandMax = 15 * time.Minute

func (r *reader) run(e event, text string) {
	printed, logged, err := r.execute(text)
	require.NoError(r, err, "%s:\n%s\n%s\n%s", e, text, printed, logged)
	r.printed = printed
}

func (r *reader) fail(e event, text string) {
	printed, logged, err := r.execute(text)
	var exit *exec.ExitError
	require.ErrorAs(r, err, &exit, "%s:\n%s\n%s\n%s", e, text, printed, logged)
	require.True(r, exit.Exited(), "%s: %s\n%s\n%s", e, exit, printed, logged)
	r.printed = printed + logged
}

func (r *reader) execute(text string) (printed, logged string, err error) {
	ctx, cancel := context.WithTimeout(r.Context(), commandMax)
	defer cancel()
	c := r.bash(ctx, `trap 'pwd >"$WHERE"' EXIT`+"\n"+text)
	var out, errors strings.Builder
	c.Stdout, c.Stderr = &out, &errors
	err = c.Run()
	return out.String(), errors.String(), err
}

func (r *reader) start(e event, text, name, url string) {
	c := r.bash(context.Background(), "exec env "+strings.TrimSpace(text))
	if usual := strings.NewReplacer(r.replaced...).Replace("127.0.0.1:8080"); strings.Contains(url, usual) {
		c.Env = append(c.Env, "WALTZ_LISTEN="+usual) // instead of the default of app.Main
	}
	var logged bytes.Buffer
	c.Stdout, c.Stderr = &logged, &logged
	c.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	require.NoError(r, c.Start())
	r.running[name] = c
	answers := func() bool { return answers(url) }
	if !eventually(answers, time.Minute) {
		r.stop(name)
		r.Fatalf("%s: %s does not answer:\n%s", e, url, &logged)
	}
}

// answers asks for a page, or only for a connection.
func answers(url string) bool {
	if address, tcp := strings.CutPrefix(url, "tcp://"); tcp {
		c, err := net.Dial("tcp", address)
		if err == nil {
			c.Close()
		}
		return err == nil
	}
	client := http.Client{Timeout: time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	res, err := client.Get(url)
	if err != nil {
		return false
	}
	res.Body.Close()
	return res.StatusCode == http.StatusOK
}

func eventually(is func() bool, max time.Duration) bool {
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for end := time.After(max); ; {
		select {
		case <-end:
			return false
		case <-tick.C:
			if is() {
				return true
			}
		}
	}
}

// stop is Ctrl-C, and demands a good end.
func (r *reader) stop(name string) {
	c := r.running[name]
	delete(r.running, name)
	_ = syscall.Kill(-c.Process.Pid, syscall.SIGINT)
	ended := make(chan error, 1)
	go func() { ended <- c.Wait() }()
	select {
	case err := <-ended:
		require.NoError(r, err, "%s:\n%s", name, c.Stderr)
		r.logged += fmt.Sprint(c.Stderr)
	case <-time.After(30 * time.Second):
		_ = syscall.Kill(-c.Process.Pid, syscall.SIGKILL)
		<-ended
		r.Errorf("%s does not end by Ctrl-C:\n%s", name, c.Stderr)
	}
}

// query runs the statements of an SQL block.
func (r *reader) query(e event, text, database string) {
	address := r.urls[database]
	for _, variable := range r.env {
		if value, found := strings.CutPrefix(variable, database+"="); found {
			address = value
		}
	}
	open := postgres.OpenDB
	if strings.HasPrefix(address, "mysql:") {
		open = mysql.OpenDB
	}
	db, err := open(address)
	require.NoError(r, err)
	defer db.Close()

	for statement := range strings.SplitSeq(text, ";\n") {
		if strings.HasPrefix(statement, "SELECT") {
			r.printed = r.selected(db, statement)
		} else if strings.TrimSpace(statement) != "" {
			_, err := db.ExecContext(r.Context(), statement)
			require.NoError(r, err, "%s: %s", e, statement)
		}
	}
}

// selected returns the result of a query: a line with the names of its columns, and one for each row.
func (r *reader) selected(db *sql.DB, query string) string {
	rows, err := db.QueryContext(r.Context(), query)
	require.NoError(r, err, query)
	defer rows.Close()
	names, err := rows.Columns()
	require.NoError(r, err)

	lines := []string{strings.Join(names, " | ")}
	cells := make([]string, len(names))
	var targets []any
	for i := range cells {
		targets = append(targets, &cells[i])
	}
	for rows.Next() {
		require.NoError(r, rows.Scan(targets...))
		lines = append(lines, strings.Join(cells, " | "))
	}
	require.NoError(r, rows.Err())
	return strings.Join(lines, "\n")
}
