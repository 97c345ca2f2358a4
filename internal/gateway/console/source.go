package console

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"strconv"

	"github.com/waltz-log/waltz/internal/gateway/problem"
	"github.com/waltz-log/waltz/internal/safeurl"
	"github.com/waltz-log/waltz/internal/shell"
	"github.com/waltz-log/waltz/internal/viewdb"
	"github.com/waltz-log/waltz/sinks"
)

// Source is a database or a sink file whose views the console shows.
type Source struct {
	DB   string // the address of a database; it may have a password
	Sink string // or the absolute path of a sink file, which is read again for each request
}

type sourceJSON struct {
	Kind  string `json:"kind"`
	Title string `json:"title"`
}

func (c *console) sources(context.Context, *http.Request) (any, error) {
	all := []sourceJSON{}
	for _, s := range c.Sources {
		if s.Sink != "" {
			all = append(all, sourceJSON{"sink", filepath.Base(s.Sink)})
		} else {
			all = append(all, sourceJSON{"database", safeurl.Show(s.DB)})
		}
	}
	return all, nil
}

// source returns the source that the path of a request names.
func (c *console) source(r *http.Request) (Source, error) {
	i, err := strconv.Atoi(r.PathValue("source"))
	if err != nil || i < 0 || i >= len(c.Sources) {
		return Source{}, problem.New(http.StatusNotFound, "not-found", "the gateway has no such database or sink file")
	}
	return c.Sources[i], nil
}

// load reads the sink file. Its error does not quote the file, which may have a password.
func (s Source) load() (*sinks.Sink, error) {
	sink, err := sinks.Load(s.Sink, sinks.Options{})
	if _, is := errors.AsType[sinks.Mistakes](err); is {
		return nil, fmt.Errorf("the file has mistakes; to see them: %s", s.command("lint"))
	}
	return sink, err
}

// command returns a command of waltz sink for the file.
func (s Source) command(name string) string { return "waltz sink " + name + " " + shell.Quote(s.Sink) }

// dbFlag returns --db for a command. A variable stands for an address that may have a secret: without its user and
// parameters, the address would look right and connect in another way. Each version has another variable, so that
// nobody discards a dead letter in the wrong one.
func dbFlag(p viewdb.Place) string {
	switch u, err := safeurl.Parse(p.Address); {
	case err == nil && u.User == nil && u.RawQuery == "":
		return "--db " + shell.Quote(p.Address)
	case p.Version > 0:
		return fmt.Sprintf(`--db "$DB_V%d"`, p.Version)
	}
	return `--db "$DB"`
}
