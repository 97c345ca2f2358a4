package app

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/rpc/version"
	"github.com/waltz-log/waltz/internal/text/terminal"
	"github.com/waltz-log/waltz/waltz"
)

func (p *program) plan(ctx context.Context) error {
	o := p.options
	o.Log = withoutStoredSettings(o.Log)
	plan, err := service.Plan(ctx, o, p.events...)
	if missing, is := errors.AsType[*embedded.NoLogError](err); is {
		o.Logger.Warn("the folder has no log, so the first start creates an empty log", "dir", missing.Dir)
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

// planOnEmptyLog plans with a temporary log in the place of a folder's.
func planOnEmptyLog(ctx context.Context, o service.Options, all []service.Event) (*service.DeployPlan, error) {
	dir, err := os.MkdirTemp("", "waltz-plan")
	if err != nil {
		return nil, err
	}
	_, parameters, _ := strings.Cut(o.Log, "?")
	o.Log = folderAddress(dir) + "?" + parameters
	o.Schemes = slices.Concat(o.Schemes, []waltz.Scheme{embedded.Scheme})
	plan, err := service.Plan(ctx, o, all...)
	return plan, errors.Join(err, os.RemoveAll(dir))
}

// withoutStoredSettings removes those parameters from a folder's address that would change the log or its archive.
func withoutStoredSettings(address string) string {
	u, err := url.Parse(address)
	if err != nil || u.Scheme != embedded.Scheme.Name {
		return address
	}
	parameters := u.Query()
	for _, name := range []string{"retention", "archive", "prune-after", "listen"} {
		parameters.Del(name)
	}
	u.RawQuery = parameters.Encode()
	return u.String()
}

func (p *program) verify(ctx context.Context) error {
	o := p.options
	o.Log = withoutStoredSettings(o.Log)
	verification, err := service.Verify(ctx, o, p.events...)
	if err != nil {
		return err
	}
	if err := p.print(verification); err != nil || verification.OK() {
		return err
	}
	return errors.New("the tables differ from a replay of the log")
}

// migrated is the result of the command migrate.
type migrated struct {
	Service string `json:"service"`
	Version int    `json:"version"`
}

func (m migrated) String() string {
	return fmt.Sprintf("The tables of %s, version %d, fit this build.", m.Service, m.Version)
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
	}
	_, err = fmt.Fprintf(p.stdout, "%s\n", terminal.Escape(text))
	return err
}
