// The files model*_test.go test the ledger from outside. They follow README.md and api/openapi.yaml,
// import nothing of the ledger, and reach it only through HTTP and its commands.
package main_test

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/lab/process"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

var modelSeed = flag.Uint64("seed", 0, "seed of the model's requests and kills (default: 1 in the short form, and else a random one)")

const (
	partitions = 3
	callers    = 8
	callMax    = 3 * time.Minute // with all repeats
)

// Callers race at two instances, on PostgreSQL and on MariaDB. In each round, both are killed.
// Then a model judges each answer, and the books at both.
func TestAModelAgreesWithEachAnswerThroughKills(t *testing.T) {
	testrun.Also(testrun.OnMySQL)
	t.Parallel()
	seed := cmp.Or(*modelSeed, testrun.Size(1, rand.Uint64(), rand.Uint64()))
	t.Logf("to repeat these requests and kills, add -seed %d", seed)
	random := rand.New(rand.NewPCG(seed, 0))

	d := startDrill(t)
	d.openShared(random.Uint64())
	for round := range testrun.Size(1, 5, 100) {
		d.play(round, random)
	}
	end := caller{d, random}.finish()

	j := judgeCalls(t, d.calls, end)
	t.Logf("%d calls, of which %d were repeated in doubt; the log ends at %v", len(d.calls), d.doubts(), end)
	for _, what := range mustOccur {
		require.Contains(t, j.occurred, fmt.Sprintf("%v", what))
	}
	for _, i := range d.instances {
		d.command(d.ledger, "check", "--log", d.log, "--db", i.db)
	}
	d.compareTheSink(j.turnover)
}

// drill has the processes, and the record of all calls.
type drill struct {
	t             *testing.T
	ctx           context.Context
	fail          context.CancelCauseFunc // makes all further calls return at once
	waltz, ledger string
	log           string
	instances     [2]*instance
	client        *http.Client
	shared        [partitions][len(sharedCurrencies)][len(sharedTerms)]int64

	mu      sync.Mutex
	calls   []*call
	mingled []*call
	known   marks // what the answers so far have shown to be committed
}

type instance struct {
	system, db, address, output string
	child                       *process.Child
	fuse                        atomic.Int64 // it is killed after this many further commits
	kills                       atomic.Int64
}

func startDrill(t *testing.T) *drill {
	d := &drill{t: t, client: &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 64}}}
	d.instances[0] = &instance{system: "PostgreSQL", db: dbtest.PostgreSQL(t).NewDatabase(t)}
	d.instances[1] = &instance{system: "MariaDB", db: dbtest.MariaDB(t).NewDatabase(t)}
	d.ctx, d.fail = context.WithCancelCause(t.Context())
	t.Cleanup(d.client.CloseIdleConnections)
	for p := range d.known {
		d.known[p] = -1
	}

	var programs testrun.Programs
	t.Cleanup(programs.Remove)
	var err error
	d.waltz, err = programs.Path("./cmd/waltz", testrun.ProgramFlags()...)
	require.NoError(t, err)
	d.ledger, err = programs.Path("./examples/ledger", testrun.ProgramFlags()...)
	require.NoError(t, err)

	dir, address := t.TempDir(), dbtest.FreeAddress(t)
	d.log = "waltz://" + address
	dev := exec.Command(d.waltz, "dev", "--dir", filepath.Join(dir, "log"), "--listen", address, "--partitions", strconv.Itoa(partitions))
	server, err := process.Start(dev, process.Options{Log: filepath.Join(dir, "log.txt"), Orphan: syscall.SIGKILL})
	require.NoError(t, err)
	t.Cleanup(func() { server.Kill() })
	d.command(d.waltz, "log", "hwm", "--log", d.log, "--timeout", callMax.String())

	for _, i := range d.instances {
		i.address, i.output = dbtest.FreeAddress(t), filepath.Join(dir, i.system+".txt")
		t.Cleanup(func() { d.stop(i) })
		require.NoError(t, d.start(i))
	}
	return d
}

// start returns when an instance is ready.
func (d *drill) start(i *instance) (err error) {
	serve := exec.Command(d.ledger, "serve", "--log", d.log, "--db", i.db, "--listen", i.address)
	if i.child, err = process.Start(serve, process.Options{Log: i.output, Orphan: syscall.SIGKILL}); err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(d.ctx, callMax)
	defer cancel()
	return process.Until(ctx, i.child.Alive, func(ctx context.Context) error {
		_, _, err := d.exchange(ctx, i, "GET /readyz", "", nil)
		return err
	})
}

func (d *drill) stop(i *instance) {
	if i.child != nil && !i.child.Kill() {
		d.t.Errorf("the instance on %s has ended by itself", i.system)
	}
	testrun.CheckRaces(d.t, i.output)
	if d.t.Failed() {
		d.t.Logf("the instance on %s has written:\n%s", i.system, process.Tail(i.output, 20))
	}
}

// command runs a program that must succeed, and returns its stdout.
func (d *drill) command(program string, args ...string) string {
	var stderr strings.Builder
	cmd := exec.CommandContext(d.ctx, program, args...)
	cmd.Stderr = &stderr
	stdout, err := cmd.Output()
	require.NoError(d.t, err, "%s: %s%s", args, stdout, &stderr)
	return string(stdout)
}

// play lets the callers work through a deck of scenes, during which each instance is killed and started again.
func (d *drill) play(round int, random *rand.Rand) {
	for _, i := range d.instances {
		i.fuse.Store(1 + random.Int64N(100))
	}
	scenes := deck()
	random.Shuffle(len(scenes), func(i, j int) { scenes[i], scenes[j] = scenes[j], scenes[i] })
	if round == 0 {
		scenes = slices.Insert(scenes, 0, caller.raceForTheLastHold) // It takes longest.
	}

	d.inParallel(len(scenes), random.Uint64(), func(c caller, i int) { scenes[i](c) })
	d.inParallel(callers, random.Uint64(), func(c caller, _ int) {
		for max(d.instances[0].fuse.Load(), d.instances[1].fuse.Load()) > 0 && d.ctx.Err() == nil {
			c.mingle()
		}
	})
}

// inParallel gives each job a generator of its own, so that its choices don't depend on the others' speed.
func (d *drill) inParallel(jobs int, seed uint64, do func(c caller, job int)) {
	var next atomic.Int64
	var workers sync.WaitGroup
	for range callers {
		workers.Go(func() {
			for job := int(next.Add(1)) - 1; job < jobs; job = int(next.Add(1)) - 1 {
				do(caller{d, rand.New(rand.NewPCG(seed, uint64(job)))}, job)
			}
		})
	}
	workers.Wait()
	require.NoError(d.t, context.Cause(d.ctx))
}

// call is a request with its answer.
type call struct {
	request
	sent     time.Time // when its first attempt began
	doubtful bool      // an attempt may have been carried out without an answer

	// The attempt that was answered:
	instance     string
	began, ended time.Time
	known        marks // at its beginning
	status       int
	body         string
	outcome      outcome
	got          reply
}

func (c *call) String() string {
	return fmt.Sprintf("%s, sent at %s, to which the instance on %s has said %d %s", c.request, c.began.Format(time.RFC3339Nano), c.instance, c.status, c.body)
}

// committed returns the entry of a successful write, or nil.
func (c *call) committed() *position {
	if c.reads() {
		return nil
	}
	return cmp.Or(c.got.Transaction, c.got.Transfer, c.got.Entry)
}

// position is like committed, for a scene that continues whatever the answer was.
func (c *call) position() position { return *cmp.Or(c.committed(), &position{}) }

// send makes a call, and records it.
func (d *drill) send(at int, r request) *call { return d.record(d.insist(at, r)) }

// insist sends a request until it has an answer. After an unknown outcome, it turns to the other instance.
func (d *drill) insist(at int, r request) *call {
	ctx, cancel := context.WithTimeout(d.ctx, callMax)
	defer cancel()
	c := &call{request: r, sent: time.Now()}
	err := process.Until(ctx, nil, func(ctx context.Context) error {
		err := d.attempt(ctx, d.instances[at], c)
		if err != nil && !r.final {
			c.doubtful, at = true, 1-at
		}
		return err
	})
	if err != nil {
		d.fail(fmt.Errorf("%s: %w", r, err))
	}
	return c
}

// attempt returns an error if the outcome is unknown.
func (d *drill) attempt(ctx context.Context, i *instance, c *call) error {
	route, body := c.wire()
	header := http.Header{"Content-Type": {"application/json"}, "Idempotency-Key": {c.key}}
	if c.flaw != nil && c.flaw.mediaType != "" {
		header.Set("Content-Type", c.flaw.mediaType)
	}

	kills := i.kills.Load()
	c.instance, c.known, c.began = i.system, d.knownNow(), time.Now()
	response, answer, err := d.exchange(ctx, i, route, body, header)
	if err != nil {
		return err
	}
	c.ended, c.status, c.body = time.Now(), response.StatusCode, answer

	// After a kill, package http may have repeated the request by itself.
	c.doubtful = c.doubtful || i.kills.Load() != kills
	if err := c.parse(response.Header); err != nil {
		d.fail(fmt.Errorf("%s: %w", c, err))
	}

	// The kill cuts the other callers off wherever they are. This one loses the answer to a write that is done.
	if c.outcome == done && c.committed() != nil && i.fuse.Add(-1) == 0 {
		if !i.child.Kill() {
			d.fail(fmt.Errorf("the instance on %s has ended by itself", i.system))
		}
		i.kills.Add(1)
		if err := d.start(i); err != nil {
			d.fail(fmt.Errorf("start the instance on %s again: %w", i.system, err))
		}
		return errors.New("the answer is lost")
	}
	return nil
}

// exchange makes one HTTP request. Status 503 counts as no answer.
func (d *drill) exchange(ctx context.Context, i *instance, route, body string, header http.Header) (*http.Response, string, error) {
	method, path, _ := strings.Cut(route, " ")
	r, err := http.NewRequestWithContext(ctx, method, "http://"+i.address+path, strings.NewReader(body))
	if err != nil {
		return nil, "", err
	}
	maps.Copy(r.Header, header)
	response, err := d.client.Do(r)
	if err != nil {
		return nil, "", err
	}
	defer response.Body.Close()

	answer, err := io.ReadAll(response.Body)
	if response.StatusCode == http.StatusServiceUnavailable {
		return nil, "", fmt.Errorf("status 503: %s", answer)
	}
	return response, string(answer), err
}

func (c *call) parse(header http.Header) error {
	c.got = reply{}
	decoder := json.NewDecoder(strings.NewReader(c.body))
	switch {
	case c.status >= http.StatusInternalServerError:
		return errors.New("the instance has failed")
	case c.status >= http.StatusBadRequest:
		var problem struct{ Type, Reason string }
		err := decoder.Decode(&problem)
		c.outcome = outcome(fmt.Sprint(c.status, " ", cmp.Or(problem.Reason, strings.TrimPrefix(problem.Type, "urn:problem-type:ledger:"))))
		return err
	case header.Get("Idempotency-Replayed") != "":
		c.outcome = repeated
	default:
		c.outcome = done
	}
	decoder.DisallowUnknownFields()
	return decoder.Decode(&c.got)
}

func (d *drill) record(c *call) *call {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.calls = append(d.calls, c)
	if at := cmp.Or(c.committed(), c.got.AsOf); at != nil {
		d.known[at.partition] = max(d.known[at.partition], at.id)
	}
	return c
}

func (d *drill) knownNow() marks {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.known
}

func (d *drill) doubts() (n int) {
	for _, c := range d.calls {
		if c.doubtful {
			n++
		}
	}
	return n
}

// remember offers a successful write to recent.
func (d *drill) remember(c *call) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if c.outcome == done {
		d.mingled = append(d.mingled, c)
	}
}

// recent returns one of the last writes with these operations, or nil. The newest has the age 0.
func (d *drill) recent(age int, ops ...operation) *call {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, c := range slices.Backward(d.mingled) {
		if slices.Contains(ops, c.op) {
			if age--; age < 0 {
				return c
			}
		}
	}
	return nil
}

// readStatement records all pages as one call. Unless the read is final, the instances take turns.
func (d *drill) readStatement(at int, r request, limit int) {
	r.limit = strconv.Itoa(limit)
	whole := d.insist(at, r)
	for page := whole.got; page.NextCursor != ""; {
		if !r.final {
			at = 1 - at
		}
		r.cursor, r.atLeast = page.NextCursor, nil
		next := d.insist(at, r)
		if len(page.Lines) != limit || len(next.got.Lines) == 0 || asJSON(next.got.AsOf) != asJSON(page.AsOf) {
			d.fail(fmt.Errorf("after a page of %d lines as of %s: %s", len(page.Lines), page.AsOf, next))
			return
		}
		page = next.got
		whole.got.Lines = append(whole.got.Lines, page.Lines...)
	}
	whole.got.NextCursor = ""
	d.record(whole)
}

// await repeats a read until its answer meets a condition, or is a refusal.
func (d *drill) await(r request, condition func(reply) bool) {
	ctx, cancel := context.WithTimeout(d.ctx, 2*callMax)
	defer cancel()
	turn := 0
	err := process.Until(ctx, nil, func(context.Context) error {
		turn++
		if c := d.send(turn%2, r); c.outcome == done && !condition(c.got) {
			return fmt.Errorf("still waiting after %s", c)
		}
		return nil
	})
	if err != nil {
		d.fail(err)
	}
}

// follow waits until the money of a transfer is with its receiver, or back with its sender.
func (d *drill) follow(transfer position) {
	d.await(request{op: getTransfer, entry: transfer, atLeast: &transfer}, func(r reply) bool { return r.Status != "pending" && r.Status != "refused" })
}

// finish lets the log come to rest, reads everything at both instances, and returns the end of the log.
func (c caller) finish() marks {
	// An attempt without an answer may have committed after its repeat was refused. Another repeat names its entry.
	for _, earlier := range slices.Clone(c.calls) {
		if earlier.doubtful && earlier.status == http.StatusConflict {
			c.do(earlier.request)
		}
	}

	accounts := c.openTheRest()
	var transfers []position
	for _, earlier := range c.calls {
		if earlier.committed() != nil && earlier.got.Transfer != nil && !slices.Contains(transfers, *earlier.got.Transfer) {
			transfers = append(transfers, *earlier.got.Transfer)
		}
	}
	c.inParallel(len(transfers), c.Uint64(), func(c caller, i int) { c.follow(transfers[i]) })

	var log struct {
		End marks `json:"high_water_marks"`
	}
	require.NoError(c.t, json.Unmarshal([]byte(c.command(c.waltz, "log", "hwm", "--log", c.log, "--timeout", callMax.String(), "--output", "json")), &log))
	var entries []position
	for p, last := range log.End {
		for at := range c.instances {
			c.send(at, request{op: getBalance, account: c.shared[p][0][0], atLeast: &position{p, last}, final: true})
		}
		for id := range last + 1 {
			entries = append(entries, position{p, id})
		}
	}

	c.inParallel(len(entries), c.Uint64(), func(c caller, i int) { c.do(request{op: getEntry, entry: entries[i], final: true}) })
	today := time.Now().UTC().Format(time.DateOnly)
	c.inParallel(2*len(accounts), c.Uint64(), func(c caller, i int) {
		at, number := i%2, accounts[i/2]
		c.send(at, request{op: getBalance, account: number, final: true})
		c.send(at, request{op: getBalance, account: number, final: true, on: cmp.Or(pick(c, dates), today)})
		c.readStatement(at, request{op: getStatement, account: number, final: true}, 20)
	})
	return log.End
}

// openTheRest opens the accounts that were only named, because only an opening tells an account's partition.
// It returns all accounts.
func (c caller) openTheRest() []int64 {
	opened := map[int64]bool{}
	for _, earlier := range c.calls {
		if earlier.op == opOpen || earlier.op == opClose {
			opened[earlier.account] = opened[earlier.account] || earlier.committed() != nil
		}
	}
	accounts := slices.Sorted(maps.Keys(opened))
	for _, number := range accounts {
		if !opened[number] {
			c.do(request{op: opOpen, account: number})
		}
	}
	return accounts
}

// compareTheSink builds the trial balance from the log. It must be the model's, with nothing in transit.
func (d *drill) compareTheSink(turnover map[posting]int64) {
	rows, totals := map[string]bool{}, map[string]int64{}
	for p := range turnover {
		debits, credits := turnover[posting{p.Account, p.Currency, "DR", 0}], turnover[posting{p.Account, p.Currency, "CR", 0}]
		rows[fmt.Sprintf("%d,%s,%d,%d", p.Account, p.Currency, debits, credits)] = true
		if p.Side == "DR" {
			totals[p.Currency] += debits
		}
	}
	want := map[string][]string{"turnover": slices.Collect(maps.Keys(rows))}
	for currency, sum := range totals {
		want["trial_balance"] = append(want["trial_balance"], fmt.Sprintf("%s,%d,%d", currency, sum, sum))
	}

	const file = "../reports/trial-balance.yaml"
	db := "sqlite://" + filepath.Join(d.t.TempDir(), "reports.db")
	export := func(table string) []string {
		return strings.Fields(d.command(d.waltz, "sink", "export", file, "--db", db, "--table", table))[1:]
	}
	d.command(d.waltz, "sink", "rebuild", file, "--log", d.log, "--db", db)
	for table, rows := range want {
		require.ElementsMatch(d.t, rows, export(table), table)
	}
	for _, row := range export("in_transit") {
		require.Regexp(d.t, `^[A-Z]{3},0$`, row, "money is in transit")
	}
}
