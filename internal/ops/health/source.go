package health

import (
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/ops/sinkstate"
	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/internal/text/safeurl"
	"github.com/waltz-log/waltz/internal/text/shell"
)

// Source is a database or a sink file whose views are judged.
type Source struct {
	DB   string // the address of a database; it may have a password
	Sink string // or the absolute path of a sink file, which is read again for each check
	Only string // with DB: judge only the view with this name, and only its age

	File     sinkstate.File // required with Sink
	Problem  string         // why this process can't run the file as it is saved
	Building bool           // this process is building the file as it is saved; Loaded may be older

	environ []string // see [Options.Environ]
	// These give commands the addresses that the file does not fix. Each begins with a space.
	logFlags, dbFlags, postgresFlags string
}

type sourceKey struct{ db, sink string }

func (s Source) key() sourceKey { return sourceKey{s.DB, s.Sink} }

// Kind returns "sink" or "database".
func (s Source) Kind() string {
	if s.Sink != "" {
		return "sink"
	}
	return "database"
}

// Title names the source, without secrets.
func (s Source) Title() string {
	if s.Sink != "" {
		return filepath.Base(s.Sink)
	}
	return safeurl.Show(s.DB)
}

// Load returns the sink. Its error does not quote the file, which may have a password.
func (s Source) Load() (sinkstate.Sink, error) {
	sink, err := s.File.Load(s.Sink)
	if errors.Is(err, sinkstate.ErrMistakes) {
		return nil, fmt.Errorf("%w; to see them: %s", err, s.Command("lint"))
	}
	return sink, err
}

// Command returns a command of waltz sink for the file.
func (s Source) Command(name string) string {
	command := "waltz sink " + name + " " + shell.Quote(s.Sink)
	if s.Sink == "" {
		command = "waltz sink " + name + ` "$FILE"`
	}
	switch name {
	case "lint":
		return command
	case "status":
		return command + s.logFlags + s.dbFlags
	case "run", "rebuild", "verify":
		return command + s.logFlags + s.dbFlags + s.postgresFlags
	}
	return command + s.dbFlags
}

// withAddresses returns a source whose commands name each address that the sink's file does not fix: the file may
// lack it, or take it from a variable that the reader's shell lacks. If WALTZ_DB or WALTZ_LOG has another address than
// the file, such as the application's database, the commands name the sink's, because they would otherwise refuse to choose.
func (s Source) withAddresses(sink sinkstate.Sink, logFlags string) Source {
	log, db := sink.Written()
	otherLog, otherDB := s.File.Overrides()
	variableLog, variableDB, variablePostgres := sink.FromVariables()

	switch {
	case log == "":
		s.logFlags = " " + logFlags
	case otherLog, variableLog && logFlags != unknownLog:
		s.logFlags = " " + required(logFlags)
	case variableLog, s.contradicts("WALTZ_LOG", log):
		s.logFlags = " --log " + required(shell.AddressWord("LOG", log, s.environ))
	}

	// In the reader's own shell, WALTZ_DB keeps a password out of the list of processes.
	lacksDB := db == "" && (isPlain(sink.DB()) || s.environ == nil)
	if lacksDB || otherDB || variableDB || s.contradicts("WALTZ_DB", db) {
		s.dbFlags = " --db " + s.addressWord("DB_OF_", sink.Name(), sink.DB())
	}
	if variablePostgres {
		s.postgresFlags = " --postgres " + s.addressWord("SOURCE_OF_", sink.Name(), sink.Postgres())
	}
	return s
}

// withOwnDatabase returns a source whose commands name its database and the log, for the sinks whose files were not given.
func (s Source) withOwnDatabase(o *Options) Source {
	if s.Sink != "" {
		return s
	}
	s.dbFlags = " " + required(s.dbFlag())
	if o.Client != nil || o.LogError != nil {
		s.logFlags = " " + required(o.LogFlags)
	}
	return s
}

// addressWord returns an address of a sink, or a variable for it. Each sink has its own variable, so that nobody
// builds it in the database of another.
func (s Source) addressWord(prefix, sink, address string) string {
	if isPlain(address) {
		return shell.Quote(address)
	}
	variable := prefix + strings.ToUpper(strings.ReplaceAll(sink, "-", "_"))
	return required(shell.AddressWord(variable, address, s.environ))
}

var variableWord = regexp.MustCompile(`"\$(\w+)"`)

// required makes the shell refuse a command if a variable in its flags is not set. With an empty flag, a command of
// waltz sink would use the address of the file, which may be a default.
func required(flags string) string { return variableWord.ReplaceAllString(flags, `"$${${1}:?}"`) }

// contradicts reports whether a variable and the file both have an address, and the two differ.
func (s Source) contradicts(variable, written string) bool {
	return written != "" && slices.ContainsFunc(s.environ, func(entry string) bool {
		address, is := strings.CutPrefix(entry, variable+"=")
		return is && address != "" && address != written
	})
}

// isPlain reports whether an address has no place for a secret.
func isPlain(address string) bool {
	u, err := safeurl.Parse(address)
	return err == nil && u.User == nil && u.RawQuery == ""
}

// details returns a command that reads the source, and says why it can't.
func (s Source) details() string {
	if s.Sink != "" {
		return s.Command("status")
	}
	return "waltz migrate status " + s.dbFlag()
}

func (s Source) dbFlag() string { return dbFlag(viewdb.Place{Address: s.DB}, s.environ...) }

// dbFlag returns --db for a command. A variable stands for an address that may have a secret: without its user and
// parameters, the address would look right and connect in another way. Each version has another variable, so that
// nobody discards a dead letter in the wrong one.
func dbFlag(p viewdb.Place, environ ...string) string {
	switch {
	case isPlain(p.Address):
		return "--db " + shell.Quote(p.Address)
	case p.Version > 0:
		return fmt.Sprintf(`--db "$DB_V%d"`, p.Version)
	}
	return "--db " + shell.AddressWord("DB", p.Address, environ)
}
