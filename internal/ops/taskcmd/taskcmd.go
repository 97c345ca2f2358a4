// Package taskcmd has the commands that operate reactions, for waltz and for a service's own executable.
package taskcmd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"reflect"
	"time"

	"github.com/waltz-log/waltz/internal/base/usage"
	"github.com/waltz-log/waltz/internal/ops/servicedb"
	"github.com/waltz-log/waltz/internal/ops/tasks"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz"
)

// Command describes one command.
type Command struct {
	Name, Short, Long, Example string
	Required                   []string // flags, which the program checks
	ReadOnly                   bool     // it appends nothing, and may do without the log

	step   reaction.Step
	define func(*Call, *flag.FlagSet)
	run    func(*Call, context.Context) error
}

// Commands returns all commands.
func Commands() []Command {
	return []Command{listCommand(), pauseCommand(), resumeCommand(), retryCommand(), discardCommand(), deadLetterCommand(), releaseCommand()}
}

// Program is what the commands for tasks and the command resume need of the program that runs them.
type Program struct {
	Dial  func(context.Context) (*waltz.Client, error) // nil without a log
	Limit servicedb.Limit

	Stdout, Stderr io.Writer
	JSON           bool
	Progress       func(ctx context.Context, first string) (show func(string), stop func())
	Complete       func(text string) string // completes the commands in a hint; the program does that for errors
}

// OnLog connects to the log, calls do, and closes the connection.
func (p *Program) OnLog(ctx context.Context, do func(*waltz.Client) error) error {
	c, err := p.Dial(ctx)
	if err != nil {
		return err
	}
	return errors.Join(do(c), c.Close())
}

// Host is all that a command needs of its program.
type Host struct {
	Program
	Service string // the default of --service
	Letters func(context.Context) (*servicedb.Letters, error)
	Given   func(flag string) bool
}

// Call is a command with the values of its flags.
type Call struct {
	Command
	Host

	service, reaction, subject string
	partition, limit           int
	id                         int64
	all, open                  bool
	wait                       time.Duration
}

// Bind defines the flags of the command. Parse them, and then run the call.
func (c Command) Bind(f *flag.FlagSet) *Call {
	cmd := &Call{Command: c, id: -1}
	c.define(cmd, f)
	return cmd
}

// Run carries out the command.
func (cmd *Call) Run(ctx context.Context, host Host) error {
	cmd.Host = host
	cmd.service = cmp.Or(cmd.service, host.Service)
	if cmd.id < 0 && cmd.Given("id") {
		return usage.Errorf("--id %d: transaction IDs start at 0", cmd.id)
	}
	return cmd.run(cmd, ctx)
}

// reactionFlags defines the flags that name one reaction.
func (cmd *Call) reactionFlags(f *flag.FlagSet) {
	f.StringVar(&cmd.service, "service", "", "name of the service (default: the only one)")
	f.StringVar(&cmd.reaction, "reaction", "", "name of the reaction")
}

// selectionFlags defines the flags that select tasks.
func (cmd *Call) selectionFlags(f *flag.FlagSet) {
	f.StringVar(&cmd.service, "service", "", "name of the service (default: all)")
	f.StringVar(&cmd.reaction, "reaction", "", "name of the reaction (default: all)")
	f.IntVar(&cmd.partition, "partition", -1, "partition of the cause (default: all)")
	f.StringVar(&cmd.subject, "subject", "", "only the tasks of this subject, such as a customer; needs --log (default: all)")
}

// onTasks calls do with the tasks that the flags select.
func (cmd *Call) onTasks(ctx context.Context, do func(*tasks.Set) error) error {
	if cmd.Given("subject") && cmd.subject == "" { // an unset variable in a script must not select everything
		return usage.Errorf("--subject is empty: name a subject, or leave the flag out")
	}
	letters, err := cmd.Letters(ctx)
	if err != nil {
		return err
	}
	if err := letters.Close(); err != nil {
		return err
	}
	o := tasks.Options{Reaction: cmd.reaction, Partition: cmd.partition, ID: waltz.ID(cmd.id), Subject: cmd.subject, Limit: cmd.Limit, Notes: cmd.Stderr}
	o.LogID = func() (string, error) {
		if cmd.Dial == nil {
			return "", nil
		}
		c, err := cmd.Dial(ctx)
		if err != nil {
			return "", err
		}
		return c.LogID(), c.Close()
	}
	return tasks.With(ctx, letters, letters.Rows(cmd.service), o, func(t *tasks.Set) error {
		if cmd.service != "" && len(t.Services()) == 0 {
			return fmt.Errorf("the database has no service %q; to see what there is: waltz service status", cmd.service)
		}
		return do(t)
	})
}

// printObject prints a struct as JSON, or as lines of name and value.
func printObject(cmd *Call, v any) error {
	if cmd.JSON {
		return json.NewEncoder(cmd.Stdout).Encode(v)
	}

	w := newTable(cmd.Stdout)
	for field, value := range reflect.ValueOf(v).Fields() {
		fmt.Fprintf(w, "%s\t%v\n", field.Tag.Get("json"), value)
	}
	return w.Flush()
}

func warnf(cmd *Call, format string, args ...any) {
	fmt.Fprintln(cmd.Stderr, "warning:", cmd.Complete(fmt.Sprintf(format, args...)))
}
