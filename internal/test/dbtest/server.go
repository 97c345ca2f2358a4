package dbtest

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/waltz-log/waltz/internal/lab/process"
)

// The tests' account. It has all rights.
const (
	User     = "waltz"
	Password = "waltz"
)

// kind has everything that differs between kinds of servers.
type kind struct {
	name      string         // for errors
	scheme    string         // scheme of the URLs
	database  string         // name of a database that always exists
	query     string         // query of the URLs
	stop      syscall.Signal // stops the server cleanly
	orphan    syscall.Signal // sent to the server if this process is killed
	command   func(h *home, port int) (*exec.Cmd, error)
	ping      func(ctx context.Context, url string) error
	databases func(ctx context.Context, url, statement string) error
	drop      string // format of the statement that drops a database
	template  string // what CREATE DATABASE needs to copy the database whose name follows; "" if it can't
}

// Server is one database server. Its methods may be called concurrently, except those
// that start or end the server.
type Server struct {
	kind kind
	home *home
	port int
	args []string // appended to the command line at each start

	mu        sync.Mutex
	run       *process.Child
	n         int                  // number of databases created so far
	templates map[string]*template // by name
}

// template is a database that is copied.
type template struct {
	once sync.Once
	err  error
}

// launch starts a server for the first time. It tries several ports, because another
// process may take a free port first.
func launch(k kind, h *home, args ...string) (*Server, error) {
	var errs []error
	for range 3 {
		ports, err := process.FreePorts(1)
		if err != nil {
			return nil, err
		}
		s := &Server{kind: k, home: h, port: ports[0], args: args}
		if err = s.Start(); err == nil {
			return s, nil
		}
		errs = append(errs, err)
	}
	return nil, errors.Join(append(errs, h.close())...)
}

// Addr returns the server's address, host:port.
func (s *Server) Addr() string { return process.Address(s.port) }

// URL returns the address of a database of this server.
func (s *Server) URL(database string) string { return s.urlAt(s.Addr(), database) }

// urlAt is like URL, for a client that reaches the server at another host:port.
func (s *Server) urlAt(host, database string) string {
	u := url.URL{Scheme: s.kind.scheme, User: url.UserPassword(User, Password), Host: host, Path: "/" + database, RawQuery: s.kind.query}
	return u.String()
}

// NewDatabase creates an empty database and returns its URL. The database is dropped
// after the test.
func (s *Server) NewDatabase(t testing.TB) string {
	t.Helper()
	return s.newDatabase(t, "")
}

// NewFilled is like NewDatabase, but the database has what fill has created in it. On
// PostgreSQL, fill is called only once for each name, and the databases are copies. That is
// faster than to run the same migrations in each of them.
func (s *Server) NewFilled(t testing.TB, name string, fill func(url string) error) string {
	t.Helper()
	if s.kind.template == "" {
		address := s.NewDatabase(t)
		if err := fill(address); err != nil {
			t.Fatalf("%s: fill a database: %v", s.kind.name, err)
		}
		return address
	}
	s.mu.Lock()
	from := s.templates[name]
	if from == nil {
		from = new(template)
		if s.templates == nil {
			s.templates = make(map[string]*template)
		}
		s.templates[name] = from
	}
	s.mu.Unlock()
	from.once.Do(func() {
		if from.err = s.execute("CREATE DATABASE " + name); from.err == nil {
			from.err = fill(s.URL(name))
		}
	})
	if from.err != nil {
		t.Fatalf("%s: fill database %s: %v", s.kind.name, name, from.err)
	}
	return s.newDatabase(t, s.kind.template+name)
}

// newDatabase creates a database. options are the end of the statement.
func (s *Server) newDatabase(t testing.TB, options string) string {
	t.Helper()
	s.mu.Lock()
	s.n++
	name := "t" + strconv.Itoa(s.n)
	s.mu.Unlock()
	if err := s.execute("CREATE DATABASE " + name + options); err != nil {
		t.Fatalf("%s: create database: %v", s.kind.name, err)
	}
	t.Cleanup(func() {
		if s.Running() {
			_ = s.execute(fmt.Sprintf(s.kind.drop, name)) // if it fails, the database is removed with the server
		}
	})
	return s.URL(name)
}

func (s *Server) execute(statement string) error {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	return s.kind.databases(ctx, s.URL(s.kind.database), statement)
}

// process returns the present run of the server, or the last one.
func (s *Server) process() *process.Child {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.run
}

// Running reports whether the server is running. It is also true while the server is
// paused.
func (s *Server) Running() bool {
	p := s.process()
	return p != nil && p.Alive()
}

// Start starts a server that is down, on the same port. It returns when the server
// answers.
func (s *Server) Start() error {
	if s.Running() {
		return fmt.Errorf("start %s: it is running", s.kind.name)
	}
	c, err := s.kind.command(s.home, s.port)
	if err != nil {
		return err
	}
	c.Args = append(c.Args, s.args...)
	p, err := process.Start(c, process.Options{Log: s.home.path("log"), Orphan: s.kind.orphan})
	if err != nil {
		return fmt.Errorf("start %s: %w", s.kind.name, err)
	}
	s.mu.Lock()
	s.run = p
	s.mu.Unlock()
	if err := os.WriteFile(s.home.path("pid"), []byte(strconv.Itoa(p.Pid())), 0o600); err != nil {
		return errors.Join(err, patiently(p.KillAll))
	}
	err = patiently(func(ctx context.Context) error {
		return process.Until(ctx, p.Alive, func(ctx context.Context) error { return s.kind.ping(ctx, s.URL(s.kind.database)) })
	})
	if err != nil {
		return errors.Join(fmt.Errorf("start %s: %w; end of its log:\n%s", s.kind.name, err, s.Log()), patiently(p.KillAll))
	}
	return nil
}

// Stop shuts the server down cleanly. It does not wait for open connections.
func (s *Server) Stop() error {
	p := s.process()
	if !p.Alive() {
		return nil
	}
	if err := patiently(func(ctx context.Context) error { return p.Stop(ctx, s.kind.stop) }); err != nil {
		return errors.Join(fmt.Errorf("stop %s: %w; end of its log:\n%s", s.kind.name, err, s.Log()), patiently(p.KillAll))
	}
	return os.Remove(s.home.path("pid"))
}

// Kill kills the server and all its processes with SIGKILL.
func (s *Server) Kill() error {
	if err := patiently(s.process().KillAll); err != nil {
		return fmt.Errorf("kill %s: %w", s.kind.name, err)
	}
	return os.Remove(s.home.path("pid"))
}

// Pause pauses all processes of the server (SIGSTOP). Connections stay open but get no
// answers, and new connections wait in the kernel.
func (s *Server) Pause() error { return patiently(s.process().PauseAll) }

// Resume lets a paused server go on.
func (s *Server) Resume() error { return s.process().ResumeAll() }

// Folder returns the folder of everything that the server writes. A test may change it while the
// server is stopped.
func (s *Server) Folder() string { return s.home.dir }

// Log returns the end of the server's log.
func (s *Server) Log() string { return process.Tail(s.home.path("log"), 40) }

// Close ends the server and removes its folder. Tests need not call it.
func (s *Server) Close() error {
	err := patiently(s.process().KillAll) // a clean stop is not needed, because the data is deleted
	if err == nil {
		err = os.RemoveAll(s.home.path("pid"))
	}
	return errors.Join(err, s.home.close())
}

// patience is the longest time that a server may take to start or to stop. It includes a
// recovery on a busy machine.
const patience = 2 * time.Minute

func patiently(do func(context.Context) error) error {
	ctx, cancel := context.WithTimeoutCause(context.Background(), patience, fmt.Errorf("not within %s", patience))
	defer cancel()
	return do(ctx)
}
