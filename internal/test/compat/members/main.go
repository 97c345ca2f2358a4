// Command members is a service with a table of members. Its arguments are a log, a database and
// host:port. This file compiles with every release that has tables. features.go adds two indexes,
// and flags for a fence, expiring keys and a report.
package main

import (
	"context"
	"flag"
	"fmt"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/sqlite"
)

type member struct {
	ID    int64 `waltz:"key"`
	Email string
	Team  string
}

type saved struct{ Members []member }

var members = service.NewTable[int64, member]("members")

func save(w *service.Writes, s saved) {
	for _, m := range s.Members {
		members.Put(w, m.ID, m)
	}
}

// program has the methods of withFeatures if features.go is compiled, too.
type program struct{}

type withFeatures interface {
	configure(*service.Options, []service.Event) []service.Event
	addRoutes(*service.Service)
}

func main() {
	flag.Parse()
	if err := run(flag.Arg(0), flag.Arg(1), flag.Arg(2)); err != nil {
		fmt.Fprintln(os.Stderr, "members:", err)
		os.Exit(1)
	}
}

func run(log, db, listen string) error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	o := service.Options{Name: "members", Log: log}
	switch scheme, _, _ := strings.Cut(db, ":"); scheme {
	case "postgres":
		o.Database = postgres.At(db)
	case "mysql":
		o.Database = mysql.At(db)
	default:
		o.Database = sqlite.At(db)
	}
	events := []service.Event{service.Apply("saved", save, members)}
	features, hasFeatures := any(program{}).(withFeatures)
	if hasFeatures {
		events = features.configure(&o, events)
	}
	s, err := service.Open(ctx, o, events...)
	if err != nil {
		return err
	}
	http.Handle("POST /members", service.Handle(s, func(d *service.Decision, s saved) error { return d.Put(s) }))
	http.HandleFunc("GET /readyz", s.Ready)
	if hasFeatures {
		features.addRoutes(s)
	}
	return s.Serve(ctx, listen, nil)
}
