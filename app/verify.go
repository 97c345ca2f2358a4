package app

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/service/personal"
	"github.com/waltz-log/waltz/applier/verify"
	"github.com/waltz-log/waltz/internal/base/usage"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/ops/servicecheck"
	"github.com/waltz-log/waltz/internal/ops/servicedb"
	"github.com/waltz-log/waltz/internal/ops/unchecked"
	"github.com/waltz-log/waltz/internal/servicestate/keytable"
)

// The checks that --skip leaves out altogether. What they find stays in the log, also after its correction.
const (
	checkRequests = "idempotency-keys"
	checkPeople   = "personal-keys"
)

// bindSkip adds the flag --skip, unless the program has one.
func (c *commandLine) bindSkip() {
	if c.set.Lookup("skip") == nil {
		c.set.Var(&c.skip, "skip", "for verify and status: "+unchecked.Usage)
	}
}

func (p *program) verify(ctx context.Context, o service.Options) error {
	scratch, err := p.scratchDatabase()
	if err != nil {
		return err
	}

	verifyTables := service.Verify
	if !p.line.record {
		verifyTables = service.VerifyReadOnly
	}
	v, err := verifyTables(ctx, o, p.events...)
	if err != nil {
		return err
	}

	// The operator has asked for this check, so the command fails if it can't run.
	if scratch != nil {
		result, err := service.VerifySQL(ctx, o, scratch, verify.Options{NoRecord: !p.line.record}, p.events...)
		if err != nil {
			return err
		}
		v.AddSQL(result)
	}

	p.addCheck(v, checkRequests, func() (service.VerifiedCheck, error) { return p.verifyRequests(ctx, v) })
	if p.hasKeys() {
		p.addCheck(v, checkPeople, func() (service.VerifiedCheck, error) { return p.verifyPeople(ctx, o) })
	}
	if err := context.Cause(ctx); err != nil {
		return err
	}

	if err := p.print(v); err != nil {
		return err
	}
	if !v.OK() {
		return errors.New("the verification has found something wrong")
	}
	return p.line.skip.Err(v.Incomplete...)
}

// scratchDatabase returns nil without --scratch.
func (p *program) scratchDatabase() (service.Database, error) {
	if !p.line.givenBuiltIn("scratch") {
		return nil, nil
	}
	if p.line.scratch == "" {
		return nil, usage.Errorf("--scratch is empty: want the address of an empty database")
	}
	scratch, err := databaseAt(p.line.scratch)
	if err != nil {
		return nil, usage.Errorf("--scratch: %w", err)
	}
	return scratch, nil
}

// addCheck lists a check that can't run as unchecked, so that the others are still shown.
func (p *program) addCheck(v *service.Verification, name string, run func() (service.VerifiedCheck, error)) {
	check := service.VerifiedCheck{Unchecked: []string{"--skip has left it out"}}
	if !p.line.skip.Has(name) {
		var err error
		if check, err = run(); err != nil {
			check.Unchecked = append(check.Unchecked, p.advice.Complete(err.Error()))
		}
	}

	check.Name = name
	v.Add(check)
}

// verifyRequests is the check of waltz service verify. It adds what it can't judge to v, under the same names as there.
func (p *program) verifyRequests(ctx context.Context, v *service.Verification) (check service.VerifiedCheck, _ error) {
	if p.dbAddress == "" {
		return check, errOwnDatabase
	}
	survey, err := servicedb.Find(ctx, p.dbAddress)
	if err != nil {
		return check, err
	}
	log, err := p.dial(ctx)
	if err != nil {
		return check, err
	}
	defer func() { _ = log.Close() }() // it was only read

	o := servicecheck.Options{Service: p.options.Name, Version: cmp.Or(p.options.Version, 1), Timeout: p.line.timeout}
	show, stop := p.progress(ctx, "checking the idempotency keys")
	defer stop()
	o.Progress = show
	report, err := servicecheck.Run(ctx, log, survey, o)
	if err != nil {
		return check, err
	}

	version := report.Versions[0]
	for _, partition := range version.Partitions {
		for _, f := range partition.Findings {
			text := fmt.Sprintf("partition %d: %s", partition.Partition, f.Text)
			if f.Level == servicecheck.Wrong {
				check.Problems = append(check.Problems, text)
			} else if f.Check != "" {
				v.Unchecked = append(v.Unchecked, checkRequests+": "+text)
				v.Incomplete = xslices.AppendNew(v.Incomplete, f.Check)
			}
		}
	}
	if len(check.Problems) > 0 {
		check.Remedies = version.Repair
	}
	return check, nil
}

func (p *program) verifyPeople(ctx context.Context, o service.Options) (check service.VerifiedCheck, _ error) {
	const loadKeys = "Load the missing keys from a backup. If they are still missing then, erase those people with the command commit."
	found, err := personal.Audit(ctx, o, p.events...)
	if isEmpty := errors.Is(err, personal.ErrKeyMissing) && !errors.Is(err, keytable.ErrInvisible); isEmpty {
		check.Problems = []string{err.Error()}
		return check, nil
	}
	if err != nil {
		return check, err
	}

	check.Unchecked = found.NotChecked
	add := func(people []personal.MissingKey, problem, remedy string) {
		for _, k := range people {
			check.Problems = append(check.Problems, problem+": "+describeKey(k))
		}
		if len(people) > 0 {
			check.Remedies = append(check.Remedies, remedy)
		}
	}
	add(found.Missing, "the key is missing", loadKeys)
	add(found.Destroyed, "the key was destroyed without an erasure in this log",
		"The log has lost their erasure, or a copy of the log has erased them. Erase them again with the command commit, which also removes their rows.")
	return check, nil
}
