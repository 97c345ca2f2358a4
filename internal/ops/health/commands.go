package health

import (
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/rpc/secure"
	"github.com/waltz-log/waltz/internal/schemes"
	"github.com/waltz-log/waltz/internal/sql/pgaddress"
	"github.com/waltz-log/waltz/internal/text/safeurl"
	"github.com/waltz-log/waltz/internal/text/shell"
)

// unknownLog names the log in a command whose author has no address.
const unknownLog = `--log "$LOG"`

// NameLog sets the flags with which commands in findings name the log, and what else its address tells.
// Set TLSFlags and Environ first.
func (o *Options) NameLog(address string) {
	o.LogInFolder = strings.HasPrefix(address, "file:")
	if pgaddress.IsURL(address) {
		o.LogDatabase = address
	}
	if strings.HasPrefix(address, "zk://") || strings.HasPrefix(address, "zks://") {
		user, _ := schemes.ZKUser()
		o.NoZooKeeperUser = user == "" && !strings.Contains(address, "@")
		o.ClusterFlags = "--zk " + shell.Quote(strings.TrimPrefix(safeurl.Show(address), "zk://"))
	}

	word := shell.AddressWord("LOG", address, o.Environ)
	if _, rest, err := secure.FromAddress(address); err == nil && safeurl.Show(rest) == rest {
		word = shell.Quote(address)
	}
	o.LogFlags = "--log " + word + o.TLSFlags
}

// pasteable returns the command of a finding as its reader types it.
func (o *Options) pasteable(f Finding) string {
	if before, is := strings.CutSuffix(f.Command, unknownLog); is {
		f.Command = before + o.LogFlags
	}

	command := f.Command
	if o.Program != "" && !o.OwnReaction {
		command = strings.Replace(command, "waltz reaction ", o.Program+" reaction ", 1)
	}
	if o.Program != "" && !o.OwnReaction && f.ConcernsService(o.Service) {
		command = strings.Replace(command, "waltz resume ", o.Program+" resume ", 1)
	}
	if rest, is := strings.CutPrefix(command, "PROGRAM"); is && f.subject() == "service "+o.Service {
		command = o.Program + rest
	}

	// Commands read these variables themselves, which keeps the password out of the list of processes. But a sink
	// file or a program's options would win over them, and a --db keeps an optional --log from reading its variable.
	if strings.HasPrefix(command, "waltz sink ") || o.OwnAddresses && command != f.Command {
		return command
	}
	command = strings.Replace(command, ` --db "$WALTZ_DB"`, "", 1)
	if !strings.Contains(command, " --db ") {
		command = strings.Replace(command, ` --log "$WALTZ_LOG"`, "", 1)
	}
	return command
}

// tailor fits a part's commands to the reader, and says what was not checked.
func (o *Options) tailor(p *Part, sources []Source) {
	for _, all := range [][]Finding{p.Findings, p.risks} {
		for i, f := range all {
			all[i].Command = o.pasteable(f)
		}
	}

	if p.Name == PartViews && p.Level != Absent && !slices.ContainsFunc(sources, func(s Source) bool { return s.Sink != "" }) {
		p.Summary += "; sinks in other databases are not checked (--sink)"
	}
	if o.Service != "" { // its program lacks these flags
		p.Summary = strings.Replace(p.Summary, "(--", "(waltz status --", 1)
	}
}
