package dbtest

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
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

	mu        sync.Mutex
	run       *process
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
func launch(k kind, h *home) (*Server, error) {
	var errs []error
	for range 3 {
		port, err := freePort()
		if err != nil {
			return nil, err
		}
		s := &Server{kind: k, home: h, port: port}
		if err = s.Start(); err == nil {
			return s, nil
		}
		errs = append(errs, err)
	}
	return nil, errors.Join(append(errs, h.close())...)
}

// Addr returns the server's address, host:port.
func (s *Server) Addr() string { return "127.0.0.1:" + strconv.Itoa(s.port) }

// URL returns the address of a database of this server.
func (s *Server) URL(database string) string {
	u := url.URL{Scheme: s.kind.scheme, User: url.UserPassword(User, Password), Host: s.Addr(), Path: "/" + database, RawQuery: s.kind.query}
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
func (s *Server) process() *process {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.run
}

// Running reports whether the server is running. It is also true while the server is
// paused.
func (s *Server) Running() bool {
	p := s.process()
	return p != nil && p.alive()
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
	log, err := os.OpenFile(s.home.path("log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	defer log.Close()
	c.Stdout, c.Stderr = log, log // with a pipe instead of a file, go test would wait for the server
	p, err := start(c, s.kind.orphan)
	if err != nil {
		return fmt.Errorf("start %s: %w", s.kind.name, err)
	}
	s.mu.Lock()
	s.run = p
	s.mu.Unlock()
	if err := os.WriteFile(s.home.path("pid"), []byte(strconv.Itoa(p.pid)), 0o600); err != nil {
		return errors.Join(err, p.killAll())
	}
	err = until(p.ended, "start "+s.kind.name, func(ctx context.Context) error {
		return s.kind.ping(ctx, s.URL(s.kind.database))
	})
	if err != nil {
		return errors.Join(fmt.Errorf("%w; end of its log:\n%s", err, s.Log()), p.killAll())
	}
	return nil
}

// Stop shuts the server down cleanly. It does not wait for open connections.
func (s *Server) Stop() error {
	p := s.process()
	if !p.alive() {
		return nil
	}
	if err := syscall.Kill(p.pid, s.kind.stop); err != nil {
		return fmt.Errorf("stop %s: %w", s.kind.name, err)
	}
	select {
	case <-p.ended:
		return os.Remove(s.home.path("pid"))
	case <-time.After(startTimeout):
		return errors.Join(fmt.Errorf("stop %s: it went on for %s; end of its log:\n%s", s.kind.name, startTimeout, s.Log()), p.killAll())
	}
}

// Kill kills the server and all its processes with SIGKILL.
func (s *Server) Kill() error {
	if err := s.process().killAll(); err != nil {
		return fmt.Errorf("kill %s: %w", s.kind.name, err)
	}
	return os.Remove(s.home.path("pid"))
}

// Pause pauses all processes of the server (SIGSTOP). Connections stay open but get no
// answers, and new connections wait in the kernel.
func (s *Server) Pause() error { return s.process().stopAll() }

// Resume lets a paused server go on.
func (s *Server) Resume() error { return s.process().signalAll(syscall.SIGCONT) }

// Folder returns the folder of everything that the server writes. A test may change it while the
// server is stopped.
func (s *Server) Folder() string { return s.home.dir }

// Log returns the end of the server's log.
func (s *Server) Log() string {
	const most = 4000
	b, err := os.ReadFile(s.home.path("log"))
	if err != nil {
		return err.Error()
	}
	return strings.TrimSpace(string(b[max(0, len(b)-most):]))
}

// close ends the server and removes its folder.
func (s *Server) close() error {
	err := s.process().killAll() // a clean stop is not needed, because the data is deleted
	if err == nil {
		err = os.RemoveAll(s.home.path("pid"))
	}
	return errors.Join(err, s.home.close())
}
