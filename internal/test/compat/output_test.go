//go:build compat

package compat

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/lab/torture/localcluster"
	"github.com/waltz-log/waltz/internal/test/dbtest"
)

// A release and the checkout each go through testdata/commands.txt, on a cluster of their own. Then
// the checkout has shown every JSON field, route and metric that the release has shown, with its type.
func TestOutput(t *testing.T) {
	eachBaseline(t, checkOutput, func(t *testing.T, old, now *release) {
		commands := map[string]string{}
		for _, program := range []string{old.waltz(t), old.ledger(t)} {
			for words, page := range helpPages(t, program) {
				commands[filepath.Base(program)+" "+words] = page
			}
		}
		commands["waltz cluster init"] = commands["waltz cluster create"] // an alias, which the help does not list
		layout := slices.Min(slices.Collect(maps.Values(layouts(old))))   // with ZooKeeper if possible
		before, after := play(t, old, old, layout, commands), play(t, now, old, layout, commands)
		requireNoBreaks(t, old, "output", without(before.shown, after.shown))
		for command, page := range commands {
			if !commandList.MatchString(page) && !strings.Contains(command, "completion") {
				require.Contains(t, before.named, command, "testdata/commands.txt lacks a command")
			}
		}
	})
}

// session is one pass through the commands.
type session struct {
	t        *testing.T
	r        *release
	values   map[string]string // of the variables in the commands
	daemons  []*daemon
	metrics  map[string]string // addresses, by the command that serves them
	shown    []string          // fields, routes and metrics
	named    []string          // commands
	commands map[string]string // help pages of the commands to run
}

// play runs those commands that the old release has.
func play(t *testing.T, r, old *release, layout localcluster.Layout, commands map[string]string) *session {
	c := newCluster(t, r, layout)
	c.Servers = c.Servers[:1] // it owns all partitions, so it has their metrics
	s := &session{t: t, r: r, commands: commands, metrics: map[string]string{}}
	for name, p := range map[string]*localcluster.Process{"waltz server run": c.Servers[0], "waltz storage run": c.Storages[0]} {
		s.metrics[name] = dbtest.FreeAddress(t)
		p.Args = append(p.Args, "--metrics-listen", s.metrics[name], "--output", "json")
	}
	require.NoError(t, c.Start(patient(t)))
	awaitHealth(t, r, c)
	s.values = map[string]string{
		"DIR": t.TempDir(), "LOG": c.Address, "SERVER": c.Servers[0].Address, "SINK": filepath.Join(old.source, "examples/reports/balances.yaml"),
		"STORAGE": c.Storages[0].Address, "OTHER": c.Storages[1].Address, "HTTP": dbtest.FreeAddress(t),
	}
	script, err := os.ReadFile("testdata/commands.txt")
	require.NoError(t, err)
	for line := range strings.Lines(string(script)) {
		if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
			s.do(line)
		}
	}
	for name, p := range map[string]*localcluster.Process{"waltz server run": c.Servers[0], "waltz storage run": c.Storages[0]} {
		s.firstObject(name, p.Log())
	}
	return s
}

// do carries out a line of the commands.
func (s *session) do(line string) {
	words := strings.Fields(os.Expand(line, func(name string) string { return s.values[name] }))
	switch how := words[0]; how {
	case "waltz", "ledger":
		s.command("", words)
	case "fails", "start", "omit":
		s.command(how, words[1:])
	case "scrape":
		s.scrape()
	case "stop":
		for _, d := range s.daemons {
			d.stop(s.t)
		}
		s.daemons = nil
	default:
		words = append(words, "", "")
		status, body, err := request(patient(s.t), how, "http://"+s.values["HTTP"]+words[1], words[3], words[2])
		require.NoError(s.t, err)
		s.shown = append(s.shown, fmt.Sprintf("%s answers %d", line, status))
		s.fieldsOf(line, body)
	}
}

func (s *session) command(how string, words []string) {
	name, page := "", ""
	for i := 2; i <= len(words) && s.commands[strings.Join(words[:i], " ")] != ""; i++ {
		name = strings.Join(words[:i], " ")
		page = s.commands[name]
	}
	if page == "" || commandList.MatchString(page) {
		return // the old release does not have it
	}
	s.named = append(s.named, name)
	program, args := s.r.waltz(s.t), append(words[1:], "--output", "json")
	if words[0] == "ledger" {
		program = s.r.ledger(s.t)
	}
	switch how {
	case "omit":
	case "start":
		address := s.values["HTTP"]
		if _, has := flagsOn(page)["--metrics-listen"]; has {
			address = dbtest.FreeAddress(s.t)
			args = append(args, "--metrics-listen", address)
		}
		d := start(s.t, program, args...)
		d.serves(s.t, "http://"+address+"/metrics")
		if name == "ledger serve" { // it listens before all partitions are applied
			d.serves(s.t, "http://"+s.values["HTTP"]+"/readyz")
		}
		if name == "waltz sink run" { // it prints no result
			d.says(s.t, "state=applying", partitions)
		} else {
			d.says(s.t, "}\n", 1)
			s.firstObject(name, d.log)
		}
		s.daemons, s.metrics[name] = append(s.daemons, d), address
	default:
		out, err := try(patient(s.t), program, args...)
		require.Equal(s.t, how == "fails", err != nil, "%s of %s: %v\n%s", words, s.r.name, err, out)
		s.fieldsOf(name, out)
	}
}

// show runs a command of waltz that must succeed, and notes the fields of its result.
func (s *session) show(command string, args ...string) {
	s.t.Helper()
	out := run(s.t, s.r.waltz(s.t), slices.Concat(strings.Fields(command), args, []string{"--output", "json"})...)
	s.note("waltz "+command+" prints ", decode[any](s.t, out))
}

// firstObject notes the fields of the line with which a process says that it is ready.
func (s *session) firstObject(name, log string) {
	text, err := os.ReadFile(log)
	require.NoError(s.t, err)
	line := regexp.MustCompile(`(?m)^\{.*`).Find(text)
	require.NotEmpty(s.t, line, "%s: %s", name, text)
	s.fieldsOf(name, string(line))
}

// fieldsOf notes the path and type of each field in a series of JSON values. It ignores other text.
func (s *session) fieldsOf(name, text string) {
	for in := json.NewDecoder(strings.NewReader(text)); ; {
		var value any
		if in.Decode(&value) != nil {
			return
		}
		s.note(name+" prints ", value)
	}
}

func (s *session) note(path string, value any) {
	switch value := value.(type) {
	case map[string]any:
		for key, field := range value {
			if _, isProperty := field.(map[string]any); key == "type" && !isProperty && strings.HasPrefix(path, "waltz sink schema") {
				s.noteTypes(path, field)
				continue
			}
			s.note(path+"."+key, field)
		}
	case []any:
		s.shown = append(s.shown, path+" as a list")
		for _, element := range value {
			s.note(path+"[]", element)
		}
	case nil:
	default:
		s.shown = append(s.shown, fmt.Sprintf("%s as %T", path, value))
	}
}

// noteTypes notes what a JSON Schema allows: one type, or a list of them. It may allow more than before.
func (s *session) noteTypes(path string, types any) {
	for _, name := range []string{"string", "number", "integer", "boolean", "array", "object", "null"} {
		if all := fmt.Sprint(types); strings.Contains(all, name) || name == "integer" && strings.Contains(all, "number") {
			s.shown = append(s.shown, path+" that allows "+name)
		}
	}
}

// scrape notes the metrics of all processes.
func (s *session) scrape() {
	for name, address := range s.metrics {
		s.shown = append(s.shown, metricsOf(s.t, name, address)...)
	}
}
