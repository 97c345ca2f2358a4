package app

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/internal/rpc/version"
	"github.com/waltz-log/waltz/internal/text/safeurl"
	"github.com/waltz-log/waltz/internal/text/terminal"
	"github.com/waltz-log/waltz/waltz"
)

func (p *program) plan(ctx context.Context, o service.Options) error {
	plan, err := service.Plan(ctx, o, p.events...)
	if missing, is := errors.AsType[*embedded.NoLogError](err); is {
		o.Logger.Warn("the folder has no log, so the first start creates an empty log", "dir", missing.Dir)
		plan, err = planOnEmptyLog(ctx, o, p.events)
	} else if lacksLog(err) {
		o.Logger.Warn("the database has no log, so the first start creates an empty log", "log", safeurl.Show(o.Log))
		plan, err = planOnEmptyLog(ctx, o, p.events)
	}
	if err != nil {
		return err
	}
	if err := p.print(plan); err != nil || plan.OK() {
		return err
	}
	return errors.New("this build can't be deployed as it is: do what the plan says, and run plan again")
}

// planOnEmptyLog plans with a log in memory instead of the log that does not exist yet.
func planOnEmptyLog(ctx context.Context, o service.Options, all []service.Event) (*service.DeployPlan, error) {
	kept := withoutParameters(o.Log, func(name string) bool { return name != "partitions" && name != "locks-max" })
	_, parameters, _ := strings.Cut(kept, "?")
	o.Log = folderAddress(filepath.Join(os.TempDir(), "waltz-plan")) + "?" + parameters
	inMemory := embedded.Options{FS: vfs.NewMem()}
	inMemory.Storage.JournalFileBytes = 1 << 20
	o.Schemes = []waltz.Scheme{embedded.NewScheme(inMemory)}
	return service.Plan(ctx, o, all...)
}

// withoutStoredSettings removes those parameters from a folder's address that would change the log or its archive.
func withoutStoredSettings(address string) string {
	if !strings.HasPrefix(strings.ToLower(address), "file:") {
		return address
	}
	return withoutParameters(address, func(name string) bool {
		return slices.Contains([]string{"retention", "archive", "prune-after", "listen"}, name)
	})
}

func withoutParameters(address string, unwanted func(name string) bool) string {
	place, query, _ := strings.Cut(address, "?")
	kept := slices.DeleteFunc(strings.Split(query, "&"), func(parameter string) bool {
		name, _, _ := strings.Cut(parameter, "=")
		return unwanted(name)
	})
	return strings.TrimSuffix(place+"?"+strings.Join(kept, "&"), "?")
}

func (p *program) commit(ctx context.Context, o service.Options) error {
	// The flag counts even if the program has taken its name, so that a dry run never commits.
	dryRun := p.line.given("dry-run") && p.line.set.Lookup("dry-run").Value.String() != "false"

	result, err := service.Commit(ctx, o, service.Correction{Kind: p.line.args[0], JSON: []byte(p.line.args[1]), DryRun: dryRun}, p.events...)
	if result == nil {
		return err
	}
	return errors.Join(p.print(result), err)
}

// migrated is the result of the command migrate.
type migrated struct {
	Service string `json:"service"`
	Version int    `json:"version"`
}

func (m migrated) String() string {
	return fmt.Sprintf("The tables of %s, version %d, are compatible with this build.", m.Service, m.Version)
}

func (p *program) migrate(ctx context.Context) error {
	if err := service.Migrate(ctx, p.options, p.events...); err != nil {
		return err
	}
	return p.print(migrated{Service: p.options.Name, Version: cmp.Or(p.options.Version, 1)})
}

// versions is the result of --version.
type versions struct {
	Service string `json:"service"`
	Version int    `json:"version"`
	Fence   int    `json:"fence"`
	Waltz   string `json:"waltz"`
}

func versionOf(o service.Options) versions {
	return versions{Service: o.Name, Version: cmp.Or(o.Version, 1), Fence: o.Fence, Waltz: version.Own().Release}
}

func (v versions) String() string {
	return fmt.Sprintf("%s with Version %d and Fence %d, on Waltz %s", v.Service, v.Version, v.Fence, v.Waltz)
}

// print prints the result of a command in the format of --output.
func (p *program) print(result fmt.Stringer) (err error) {
	text := []byte(strings.TrimRight(result.String(), "\n"))
	if p.line.output == "json" {
		text, err = json.Marshal(result)
		if err != nil {
			return err
		}
		text = validJSON(text)
	} else if p.line.command == commandPlan {
		text = []byte(p.advice.Complete(string(text)))
	}
	_, err = fmt.Fprintf(p.stdout, "%s\n", terminal.Escape(text))
	return err
}

// validJSON replaces the bytes that are not UTF-8, as encoding/json does everywhere but in a json.RawMessage.
// Otherwise they would be printed with an escape that JSON lacks.
func validJSON(text []byte) []byte { return bytes.ToValidUTF8(text, []byte("\uFFFD")) }
