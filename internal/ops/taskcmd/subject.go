package taskcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/internal/base/usage"
	"github.com/waltz-log/waltz/internal/ops/tasks"
	"github.com/waltz-log/waltz/waltz"
)

// subjectWidthMax is how many characters of a subject a table shows.
const subjectWidthMax = 64

// subjectColumn is a column that a table has only if one of its tasks has a subject.
type subjectColumn bool

// cell returns a subject and a tab. It quotes a subject that could be mistaken for something else.
func (shown subjectColumn) cell(subject string) string {
	if !shown {
		return ""
	}
	if all := []rune(subject); len(all) > subjectWidthMax {
		subject = string(all[:subjectWidthMax-1]) + "…"
	}
	if quoted := strconv.Quote(subject); quoted[1:len(quoted)-1] != subject || strings.Contains(subject, " ") || subject == "-" {
		subject = quoted
	}
	return cmp.Or(subject, "-") + "\t"
}

func warnOfUnknownSubjects(cmd *Call, all []tasks.Unknown) {
	for _, u := range all {
		warnf(cmd, "tasks of %s/%s that are left out, because their subject is not known: %d; %s", u.Service, u.Reaction, u.Tasks, u.Reason)
	}
}

// printAsked prints the result of a retry or a discard. It fails if tasks of the subject may have been left out.
func printAsked(cmd *Call, r tasks.Result, unknown []tasks.Unknown) error {
	var out any = r
	if cmd.JSON {
		out = struct {
			tasks.Result
			Unknown []tasks.Unknown `json:"unknown,omitempty"`
		}{r, unknown}
	}
	if err := printObject(cmd, out); err != nil || len(unknown) == 0 {
		return err
	}
	warnOfUnknownSubjects(cmd, unknown)
	return errors.New("the subject may have more tasks: see the warnings")
}

// searching calls search with the log, for the services that follow the log, and shows its progress.
func searching(ctx context.Context, cmd *Call, t *tasks.Set, search func(c *waltz.Client, status func(string)) error) error {
	return cmd.OnLog(ctx, func(c *waltz.Client) error {
		if err := t.KeepFollowers(c); err != nil {
			return err
		}
		show, stop := cmd.Progress(ctx, "searching")
		defer stop()
		return search(c, show)
	})
}

// discardNow discards the tasks of --subject or the open task of --id, without the help of an instance.
func (cmd *Call) discardNow(ctx context.Context, t *tasks.Set) error {
	var open tasks.OpenList
	var result tasks.Result
	err := searching(ctx, cmd, t, func(c *waltz.Client, status func(string)) (err error) {
		if cmd.open {
			open, err = t.FindOpen(ctx, c, 1, status)
		} else {
			open, err = t.Match(ctx, c, status)
		}
		switch {
		case err != nil:
			return err
		case cmd.open && len(open.Tasks) == 0:
			return fmt.Errorf("no task of transaction %d is open: if it is dead-lettered, leave out --open", cmd.id)
		case open.More:
			return usage.Errorf("--id %d names several tasks: choose one with --service, --reaction and --partition", cmd.id)
		}
		result, err = t.Discard(ctx, c, open.Tasks, status)
		return err
	})
	if err != nil {
		return err
	}
	warnOfBehind(cmd, open.Behind)
	if ended := result.Asked - result.Done; ended > 0 {
		warnf(cmd, "%d of the tasks had an outcome already, which may have opened further tasks: see waltz reaction list --open", ended)
	}
	return printAsked(cmd, result, t.Unknown())
}
