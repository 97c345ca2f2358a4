package registry_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service/internal/deploying/findings"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/registry"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/waltz"
)

// TestTranscripts runs testdata/*.txt, in which programs start on one database and apply transactions.
//
//	start NAME [version=N] [partitions=N] [ignore=(KIND, ...)]
//	KIND [FIELD:TYPE]... [table=NAME:COLUMNS] [entity=NAME] [placed=HOW] [ignoring=NAME] [from-now-on]
//
//	apply NAME KIND [fields=(FIELD, ...)]    a batch with one transaction
//	forget                                   the metadata is lost, and the tables stay
//
// The output has the refusals and warnings without their remedies, and then the states of all parts.
func TestTranscripts(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		db := &database{programs: map[string]*registry.Program{}, names: map[waltz.Header]string{}, passed: map[waltz.Header][]string{}}
		datadriven.RunTest(t, path, db.run)
	})
}

type database struct {
	stored   string
	programs map[string]*registry.Program
	names    map[waltz.Header]string
	passed   map[waltz.Header][]string // the fields of the transactions that were applied, and ""
}

func (db *database) run(t *testing.T, d *datadriven.TestData) string {
	r, err := registry.Parse(db.stored)
	require.NoError(t, err)
	var warnings []string
	switch d.Cmd {
	case "start":
		warnings, err = db.start(t, d, r)
	case "apply":
		warnings, err = db.apply(t, d, r)
	case "forget":
		db.stored = ""
		return ""
	default:
		t.Fatalf("unknown command %s", d.Cmd)
	}
	if err != nil {
		return brief("refused", strings.Split(err.Error(), "\n"))
	}
	db.stored = r.String()
	return brief("warning", warnings) + db.states(r)
}

func brief(label string, messages []string) (out string) {
	for _, m := range messages {
		problem, _, _ := strings.Cut(m, ": ")
		out += label + ": " + problem + "\n"
	}
	return out
}

func (db *database) header(name string) waltz.Header {
	db.names[txn.HeaderOf(name)] = name
	return txn.HeaderOf(name)
}

func (db *database) start(t *testing.T, d *datadriven.TestData, r *registry.Record) ([]string, error) {
	p := &registry.Program{Version: 1, Partitions: 1, Ignored: map[waltz.Header]bool{}, Tables: map[string]string{}}
	d.MaybeScanArgs(t, "version", &p.Version)
	d.MaybeScanArgs(t, "partitions", &p.Partitions)
	ignored, _ := d.Arg("ignore")
	for _, name := range ignored.Vals {
		p.Ignored[db.header(name)] = true
	}
	for line := range strings.Lines(d.Input) {
		p.Kinds = append(p.Kinds, db.kind(p, strings.Fields(line)))
	}
	db.programs[d.CmdArgs[0].Key] = p
	warnings, err := r.Admit(p, registry.Start{
		Applied: len(db.passed) > 0,
		Passed:  func(h waltz.Header, path string) bool { return slices.Contains(db.passed[h], path) },
	})
	for _, table := range r.Tables {
		table.Made = true
	}
	return xslices.Map(warnings, func(f findings.Finding) string { return f.Text }), err
}

func (db *database) kind(p *registry.Program, words []string) *registry.Declared {
	var ignoring []string
	k := &registry.Declared{Header: db.header(words[0]), Name: words[0], Ignores: func(name string) bool { return slices.Contains(ignoring, name) }}
	for _, word := range words[1:] {
		key, value, _ := strings.Cut(word, "=")
		switch key {
		case "table":
			name, columns, _ := strings.Cut(value, ":")
			p.Tables[name] = columns
			k.Keeps = true
			k.Changes = append(k.Changes, registry.Subject{Sort: registry.Kept, Name: name, Lock: name})
		case "entity":
			k.SQL = true
			k.Changes = append(k.Changes, registry.Subject{Sort: registry.Entity, Name: value})
		case "placed":
			k.Changes[len(k.Changes)-1].Placement = value
		case "ignoring":
			ignoring = append(ignoring, value)
		case "from-now-on":
			k.FromNowOn = true
		default:
			path, kind, _ := strings.Cut(word, ":")
			k.Fields = append(k.Fields, registry.Field{Path: path, Type: kind})
		}
	}
	return k
}

func (db *database) apply(_ *testing.T, d *datadriven.TestData, r *registry.Record) ([]string, error) {
	p := &registry.Passage{Record: r, Program: db.programs[d.CmdArgs[0].Key]}
	fields, _ := d.Arg("fields")
	seen := &registry.Seen{Header: db.header(d.CmdArgs[1].Key), Own: waltz.None}
	if k := p.Program.Kind(seen.Header); k != nil {
		seen.Has = func(i int) bool { return slices.Contains(fields.Vals, k.Fields[i].Path) }
		seen.Unknown = slices.DeleteFunc(slices.Clone(fields.Vals), func(path string) bool {
			return slices.ContainsFunc(k.Fields, func(f registry.Field) bool { return f.Path == path })
		})
	}
	p.Declare()
	if err := p.Pass(seen); err != nil {
		return nil, err
	}
	if !p.Changed && r.String() != db.stored {
		return nil, fmt.Errorf("the batch has changed the metadata without saying so, to %s", r)
	}
	db.passed[seen.Header] = slices.Concat(db.passed[seen.Header], fields.Vals, []string{""})
	return p.Warnings, nil
}

func (db *database) states(r *registry.Record) string {
	var lines []string
	for h, k := range r.Kinds {
		line := fmt.Sprintf("%s %s", db.names[h], k.State)
		for _, parts := range []map[string]*registry.Part{k.Fields, k.Changes} {
			for _, name := range slices.Sorted(maps.Keys(parts)) {
				line += fmt.Sprintf(", %s %s", name, parts[name].State)
			}
		}
		lines = append(lines, line+"\n")
	}
	slices.Sort(lines)
	return strings.Join(lines, "")
}
