package deploys

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// edit is what a developer does to the source. The developer sets no number until a plan prints it.
type edit struct {
	name  string
	apply func(*source)
}

var edits = []edit{
	{"column", func(s *source) { s.Columns = min(s.Columns+1, columnsMax) }},
	{"index", func(s *source) { s.Indexes++ }},
	{"index of the fan-outs", func(s *source) { s.Group++ }},
	{"report", func(s *source) { s.Report++ }},
	{"timer", func(s *source) { s.Timer = !slices.Contains(s.Ignored, "remind") }},
	{"fan-out", func(s *source) { s.Fee = !slices.Contains(s.Ignored, "fee") }},
	{"function", func(s *source) { s.Bonus++ }},
}

var mistakes = []string{"renamed field", "renamed kind", "renamed reaction", "renamed service", "wrong report", "impossible schedule", "moved timer"}

// outcomes are what becomes of a release that its plan accepts.
var outcomes = []struct {
	name string
	play func(*series, source, service.DeployPlan)
}{
	{"deployed", (*series).deploy},
	{"killed, and deployed", (*series).killAndDeploy},
	{"migrated, and abandoned", (*series).migrateAndAbandon},
	{"killed, and abandoned", (*series).killAndAbandon},
	{"rolled back", (*series).deployAndRollBack},
	{"used, and rolled back", (*series).useAndRollBack},
}

var clubMembers = []string{"ada", "bob", "cy"}

// series takes the club through releases.
type series struct {
	*site
	random  *rand.Rand
	current source
	serving *clubProcess
	// bonuses has the function of each release that may have decided, by its version and its fence.
	bonuses    map[int]map[int]int64
	feeStarted bool            // an instance with the fee has run
	fees       map[string]bool // whether a month must have a fee or must have none
}

func TestSeriesOfReleases(t *testing.T) {
	testrun.Long(t)
	testrun.Also(testrun.OnMySQL)
	systems := dbtest.Systems()
	count := cmp.Or(*seedCount, testrun.Size[uint64](3, 3, 60))
	for seed := *firstSeed; seed < *firstSeed+count; seed++ {
		system := systems[seed%uint64(len(systems))]
		t.Run(fmt.Sprintf("seed=%d/%s", seed, system), func(t *testing.T) {
			t.Parallel()
			s := &series{site: newSite(t, system), random: rand.New(rand.NewPCG(seed, 3)), bonuses: map[int]map[int]int64{}, fees: map[string]bool{}}
			s.play(int(seed), testrun.Size(3, 7, 14))
		})
	}
}

func (s *series) play(seed, steps int) {
	s.current = source{Version: 1}
	require.Equal(s.t, "none", s.plan(s.current).OldInstances.Fate)
	s.serving = s.launch(s.current)
	s.awaitServing(s.serving)
	for _, name := range clubMembers {
		require.NoError(s.t, send(s.t.Context(), "POST", s.serving.url+"/members", name, member{name, "gold"}))
	}
	stopLoad := parallel.Start(s.t.Context(), s.load)
	defer stopLoad()
	s.check()
	// Consecutive seeds meet each edit with each outcome.
	for _, step := range s.random.Perm(steps) {
		n := seed*steps + step
		first, second, outcome := edits[n%len(edits)], edits[s.random.IntN(len(edits))], outcomes[n%len(outcomes)]
		s.note("STEP: %s and %s, %s", first.name, second.name, outcome.name)
		next := s.current
		first.apply(&next)
		second.apply(&next)
		next, plan := s.followPlan(next)
		s.makeMistake(next)
		outcome.play(s, next, plan)
		s.check()
	}
	// Only a release with a higher fence may rebuild what a withdrawn release has committed.
	if highest := slices.Max(slices.Collect(maps.Keys(s.bonuses[s.current.Version]))); highest > s.current.Fence {
		next := s.current
		next.Fence = highest + 1
		s.deploy(s.followPlan(s.withEarlierFunctions(next)))
	}
	stopLoad()
	s.finish()
}

func (s *series) plan(code source) (plan service.DeployPlan) {
	stdout, ok := s.run(s.club(code, "plan", "--output", "json"))
	require.NoError(s.t, json.Unmarshal(stdout, &plan))
	require.Equal(s.t, ok, plan.OK())
	return plan
}

// followPlan does what the plan prints, until the plan accepts the release.
func (s *series) followPlan(code source) (source, service.DeployPlan) {
	correctPast := s.random.IntN(2) == 0
	for round := 0; ; round++ {
		plan := s.plan(code)
		if plan.OK() {
			return code, plan
		}
		require.Less(s.t, round, 3, "the plan's remedies don't end")
		if round == 0 {
			s.requireRefused(code)
		}
		code.Fence = cmp.Or(plan.Edit.Fence, code.Fence)
		code.Version = cmp.Or(plan.Edit.Version, code.Version)
		for _, f := range plan.Findings {
			if f.Level != "refusal" {
				continue
			}
			if strings.Contains(f.Text, fmt.Sprintf("Ignore(%q)", f.Name)) {
				code.Ignored = slices.Concat(code.Ignored, []string{f.Name})
			}
			if _, remedy, found := strings.Cut(f.Text, "to correct the past: "); found && correctPast {
				_, err := fmt.Sscanf(remedy, "Fence: %d, Version: %d", &code.Fence, &code.Version)
				require.NoError(s.t, err, remedy)
			}
		}
		code = s.withEarlierFunctions(code)
	}
}

// withEarlierFunctions gives each function that has decided in the release's version a Before.
func (s *series) withEarlierFunctions(code source) source {
	bonuses := map[int]int64{}
	maps.Copy(bonuses, s.bonuses[code.Version])
	bonuses[code.Fence] = code.Bonus
	fences := slices.Sorted(maps.Keys(bonuses))
	code.Before = map[int]int64{}
	for i, fence := range fences[1:] {
		if earlier := bonuses[fences[i]]; earlier != bonuses[fence] && fence <= code.Fence {
			code.Before[fence] = earlier
		}
	}
	return code
}

// makeMistake starts a wrong release that would take over.
func (s *series) makeMistake(code source) {
	code.Mistake = mistakes[s.random.IntN(len(mistakes))]
	if code.Mistake == "moved timer" && !s.current.Timer {
		code.Mistake = "renamed reaction"
	}
	code.Fence += 100
	require.False(s.t, s.plan(code).Accepted, code.Mistake)
	s.requireRefused(code)
}

// requireRefused starts a release that must end without harm to the release that serves.
func (s *series) requireRefused(code source) {
	refused := s.start(code)
	s.awaitEnd(refused)
	require.Equal(s.t, 1, refused.State().ExitCode())
	s.awaitServing(s.serving)
}

// launch starts a release that may come to decide.
func (s *series) launch(code source) *clubProcess {
	if s.bonuses[code.Version] == nil {
		s.bonuses[code.Version] = map[int]int64{}
	}
	s.bonuses[s.current.Version][code.Fence] = s.current.Bonus // another version applies everything in its own way
	s.bonuses[code.Version][code.Fence] = code.Bonus
	s.feeStarted = s.feeStarted || code.Fee
	return s.start(code)
}

// startBeside starts a release, and holds its plan to what it has said of the old instance.
func (s *series) startBeside(code source, plan service.DeployPlan) *clubProcess {
	next := s.launch(code)
	s.awaitServing(next)
	if plan.OldInstances.Fate == "fenced" {
		require.Error(s.t, s.pay(s.t.Context(), s.serving, nil))
	} else {
		require.Contains(s.t, []string{"continue", "stop_at_first_use"}, plan.OldInstances.Fate)
		s.awaitServing(s.serving)
	}
	return next
}

// use stores a value in each column, and waits until the tables have it.
func (s *series) use(p *clubProcess) {
	require.NoError(s.t, s.pay(s.t.Context(), p, new("used")))
	require.NoError(s.t, s.get(p, "/takings"))
}

func (s *series) succeed(code source, next *clubProcess) {
	s.stop(s.serving)
	s.current, s.serving = code, next
}

func (s *series) deploy(code source, plan service.DeployPlan) {
	next := s.startBeside(code, plan)
	s.use(next)
	switch plan.OldInstances.Fate {
	case "stop_at_first_use":
		s.awaitEnd(s.serving)
	case "continue":
		s.awaitServing(s.serving)
	}
	s.succeed(code, next)
}

// kill starts a release, and kills it at some moment of its start or its takeover.
func (s *series) kill(code source) {
	victim := s.launch(code)
	if s.random.IntN(3) > 0 {
		await(s.t, "it is open", func() error {
			require.True(s.t, victim.Alive())
			return s.get(victim, "/open")
		})
	}
	<-time.After(time.Millisecond << s.random.IntN(11))
	require.True(s.t, victim.Kill())
	s.note("%s is killed", victim.url)
}

func (s *series) killAndDeploy(code source, plan service.DeployPlan) {
	s.kill(code)
	s.deploy(code, plan)
}

func (s *series) migrateAndAbandon(code source, _ service.DeployPlan) {
	_, ok := s.run(s.club(code, "migrate"))
	require.True(s.t, ok)
	s.awaitServing(s.serving)
	s.succeed(s.current, s.launch(s.current))
}

func (s *series) killAndAbandon(code source, plan service.DeployPlan) {
	s.kill(code)
	if !s.moveFenceBack(plan) {
		// The tables lack a transaction that only the new release can apply.
		s.deployAndRollBack(code, plan)
		return
	}
	s.succeed(s.current, s.launch(s.current))
}

// moveFenceBack runs the command of a plan, if the plan has one.
func (s *series) moveFenceBack(plan service.DeployPlan) (ok bool) {
	if plan.Rollback.Way != "command" {
		require.Equal(s.t, "restart", plan.Rollback.Way)
		return true
	}
	waltz, err := programs.Path("./cmd/waltz")
	require.NoError(s.t, err)
	_, ok = s.run(s.command(waltz, plan.Rollback.Command[1:]...))
	return ok
}

func (s *series) rollBack(next *clubProcess, plan service.DeployPlan) {
	require.True(s.t, s.moveFenceBack(plan))
	s.stop(next)
	s.succeed(s.current, s.launch(s.current))
}

func (s *series) deployAndRollBack(code source, plan service.DeployPlan) {
	s.rollBack(s.startBeside(code, plan), plan)
}

func (s *series) useAndRollBack(code source, plan service.DeployPlan) {
	next := s.startBeside(code, plan)
	s.use(next)
	if len(plan.Rollback.Until) == 0 {
		s.rollBack(next, plan)
		return
	}
	old := s.current
	s.succeed(code, next)
	if plan.Rollback.Way == "command" {
		require.False(s.t, s.moveFenceBack(plan))
	} else {
		s.requireRefused(old)
	}
	require.False(s.t, s.plan(old).Accepted)
}

// check makes sure that the current release serves, and that a replay gives its rows.
func (s *series) check() {
	s.awaitServing(s.serving)
	month := fmt.Sprint("check", len(s.fees))
	if s.current.Fee || !s.feeStarted {
		s.fees[month] = s.current.Fee
		require.NoError(s.t, closeMonth(s.t.Context(), s.serving, month))
	}
	stdout, ok := s.run(s.club(s.withWithdrawnFunctions(), "verify"))
	agrees := strings.Contains(string(stdout), "\nno differences") // it can't judge the rows that a rebuild would change on purpose
	require.True(s.t, ok || agrees, "%s", stdout)
}

// withWithdrawnFunctions returns the current source with the functions that were withdrawn by a rollback, since their rows stay.
func (s *series) withWithdrawnFunctions() source {
	code := s.current
	for fence, bonus := range s.bonuses[code.Version] {
		if fence > s.current.Fence && bonus != code.Bonus {
			code.Fence = 1000
		}
	}
	return s.withEarlierFunctions(code)
}

// finish compares the provider's records with the tables, and the tables with a rebuild.
func (s *series) finish() {
	tables := []string{"payments", "members", "items"}
	var rows map[string][]row
	await(s.t, "the reactions have settled", func() error {
		require.NoError(s.t, s.get(s.serving, "/takings"))
		rows = s.database.dump(s.current.Version, tables...)
		return s.settled(rows)
	})
	// An instance that holds its reactions applies the last transactions.
	s.stop(s.serving)
	catchUp := func(code source, d *database) map[string][]row {
		p := s.start(code, "--hold-reactions", "--db", d.address)
		defer s.stop(p)
		await(s.t, "it has caught up", func() error {
			require.True(s.t, p.Alive())
			return s.get(p, "/takings")
		})
		return d.dump(code.Version, tables...)
	}
	rows = catchUp(s.current, s.database)
	require.NoError(s.t, s.settled(rows))
	rebuilt := catchUp(s.current, newDatabase(s.t, s.database.system))
	for _, table := range tables {
		require.ElementsMatch(s.t, rows[table], rebuilt[table], table)
	}
	s.t.Logf("%d payments and %d effects; the last release is %+v", len(s.paid), len(s.keys), s.current)
}

// settled returns an error while an effect is missing. It fails the test if something was lost or has happened twice.
func (s *series) settled(rows map[string][]row) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for what, keys := range s.keys {
		require.Len(s.t, keys, 1, what)
	}
	var due, stored []string
	for _, r := range rows["payments"] {
		stored = append(stored, r["ref"])
		if s.current.Timer && strings.ContainsAny(r["ref"][len(r["ref"])-1:], "05") {
			due = append(due, "mail "+r["ref"])
		}
	}
	require.Subset(s.t, stored, s.paid)
	for _, r := range rows["items"] {
		require.Equal(s.t, "1", r["n"], r)
		month, is := strings.CutPrefix(r["id"], "month ")
		if !is {
			continue
		}
		for _, name := range clubMembers {
			due = append(due, "bill "+month+" "+name)
			if hasFee, known := s.fees[month]; hasFee {
				due = append(due, "fee "+month+" "+name)
			} else if known {
				require.NotContains(s.t, s.keys, "fee "+month+" "+name)
			}
		}
	}
	require.NotEmpty(s.t, due)
	for _, what := range due {
		if s.keys[what] == nil {
			return fmt.Errorf("the provider lacks %s", what)
		}
	}
	return nil
}
