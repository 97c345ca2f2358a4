package app

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/service/personal"
	"github.com/waltz-log/waltz/internal/base/xslices"
)

// missingKeys is the result of the command keys missing.
type missingKeys struct {
	People []personal.MissingKey `json:"people"`
}

func (m missingKeys) String() string {
	return fmt.Sprint("missing keys: ", len(m.People)) + xslices.Join(m.People, "", func(k personal.MissingKey) string { return "\n" + describeKey(k) })
}

func describeKey(k personal.MissingKey) string {
	return fmt.Sprintf("%q  transaction %d:%d  values %s…", k.Subject, k.Partition, k.ID, k.Prefix)
}

// hasKeys reports whether the program has personal data.
func (p *program) hasKeys() bool {
	return slices.ContainsFunc(p.events, func(e service.Event) bool { return service.ExtensionOf(e) != nil })
}

// adopted is the result of the command keys adopt.
type adopted struct {
	Service string `json:"service"`
}

func (a adopted) String() string {
	return "The table of keys belongs to this log now, so the instances of " + a.Service + " destroy the keys of erased people."
}

func (p *program) operateKeys(ctx context.Context, o service.Options) error {
	if p.line.args[0] == "adopt" {
		if err := personal.Adopt(ctx, o, p.events...); err != nil {
			return err
		}
		return p.print(adopted{o.Name})
	}

	people, err := personal.Missing(ctx, o, p.events...)
	if err != nil {
		return err
	}
	if err := p.print(missingKeys{append([]personal.MissingKey{}, people...)}); err != nil || len(people) == 0 {
		return err
	}
	return errors.New("load these keys from a backup; if they are still missing then, erase the people with the command commit, so that they can sign up again")
}
