package reports

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/gateway/problem"
	"github.com/waltz-log/waltz/internal/ops/viewread"
	"github.com/waltz-log/waltz/internal/rpc/policy"
	"github.com/waltz-log/waltz/internal/text/safeurl"
	"github.com/waltz-log/waltz/internal/text/yamlfile/mistake"
)

// Sink is what a server needs of a sinks.Sink.
type Sink interface {
	viewread.Sink
	Tables() []string
	Derived() []string
}

// Sources says which reports are served, and where they are.
type Sources struct {
	// Reports has the names of what is served: SINK/VIEW, SINK/*, or all for SINK/* of every sink.
	Reports []string
	Sinks   []Sink
	// Databases has the addresses at which a name is looked for as a service, if no sink has it.
	Databases []string
	// MoreSinks says that [Server.SetSinks] will add sinks. Then an unknown name is not an error,
	// and its reports answer 503 until the first call.
	MoreSinks bool
	// Logger is told of the services that can't be found yet. Default: none.
	Logger *slog.Logger
}

// Selection is the reports that the operator has named. Use [Select] to make one.
type Selection struct {
	allSinks  bool
	moreSinks bool
	views     map[string][]string // by sink or service; they may include the wildcard
	sinks     []Sink
	databases []string
	services  map[string]string // the database of each; "" if that is not known yet
}

// wildcard stands for the views that were made for readers.
const wildcard = "*"

// lookMax is how long a look for a service waits for a database.
const lookMax = 5 * time.Second

// Select checks the names of reports, and returns all mistakes. A sink's names are checked against its
// file, and a service's against its database. It is no mistake if that is down, or lacks the service.
func Select(ctx context.Context, from Sources) (*Selection, error) {
	s := &Selection{
		views:     map[string][]string{},
		moreSinks: from.MoreSinks,
		sinks:     from.Sinks,
		databases: slices.Compact(slices.Sorted(slices.Values(from.Databases))),
		services:  map[string]string{},
	}
	for _, name := range from.Reports {
		if !policy.NamesReports(name) {
			return nil, fmt.Errorf("%q: want SINK/VIEW, SINK/* or all, where SINK is the name of a sink or a service", safeurl.Show(name))
		}
		if source, view, has := strings.Cut(name, "/"); has {
			s.views[source] = append(s.views[source], view)
		} else {
			s.allSinks = true
		}
	}
	log := cmp.Or(from.Logger, slog.Default())
	var mistakes []error
	if s.allSinks && len(from.Sinks) == 0 && !from.MoreSinks {
		mistakes = append(mistakes, errors.New("all stands for the reports of all sinks, and there is none: add --sink FILE, or name a service's reports as SERVICE/*"))
	}
	files := byName(from.Sinks)
	sinks := slices.Sorted(maps.Keys(files))
	for _, name := range sinks {
		mistakes = append(mistakes, s.checkSink(files[name]))
	}
	for _, name := range slices.Sorted(maps.Keys(s.views)) {
		switch {
		case files[name] != nil:
		case len(s.databases) > 0:
			mistakes = append(mistakes, s.addService(ctx, name, sinks, log))
		case !from.MoreSinks:
			remedy := cmp.Or(mistake.Suggestion(name, sinks), ": add its file with --sink, or the database of a service with --db")
			mistakes = append(mistakes, fmt.Errorf("%s/%s: there is no sink %s%s", name, s.views[name][0], name, remedy))
		}
	}
	if err := errors.Join(mistakes...); err != nil {
		return nil, err
	}
	return s, nil
}

// viewsOfSink returns the selected names of a sink's views.
func (s *Selection) viewsOfSink(name string) []string {
	if s.allSinks {
		return append([]string{wildcard}, s.views[name]...)
	}
	return s.views[name]
}

// byName groups sink files. Two versions of a sink have the same name.
func byName(sinks []Sink) map[string][]Sink {
	files := map[string][]Sink{}
	for _, sink := range sinks {
		files[sink.Name()] = append(files[sink.Name()], sink)
	}
	return files
}

// declared returns the tables and views in the files of a sink.
func declared(files []Sink) (names []string) {
	for _, f := range files {
		names = slices.Concat(names, f.Tables(), f.Derived())
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func (s *Selection) checkSink(files []Sink) error {
	name := files[0].Name()
	if len(s.viewsOfSink(name)) == 0 {
		return nil
	}
	for _, f := range files {
		if f.DB() != files[0].DB() {
			return fmt.Errorf("two files have the sink %s, in %s and in %s: give only one of them", name, safeurl.Show(files[0].DB()), safeurl.Show(f.DB()))
		}
	}
	return s.checkViews("sink", name, declared(files))
}

func (s *Selection) checkViews(kind, name string, existing []string) error {
	var mistakes []error
	for _, view := range s.views[name] {
		if view != wildcard && !slices.Contains(existing, view) {
			mistakes = append(mistakes, fmt.Errorf("%s/%s: the %s %[1]s has no table or view %[2]s%[4]s", name, view, kind, problem.Choices(view, existing)))
		}
	}
	return errors.Join(mistakes...)
}

func (s *Selection) addService(ctx context.Context, name string, sinks []string, log *slog.Logger) error {
	found, trouble := findService(ctx, name, s.databases)
	switch len(found) {
	case 0:
		if suggestion := mistake.Suggestion(name, sinks); suggestion != "" && trouble == nil {
			return fmt.Errorf("%s/%s: there is no sink or service %[1]s%[3]s", name, s.views[name][0], suggestion)
		}
		s.services[name] = ""
		if len(s.databases) == 1 {
			s.services[name] = s.databases[0]
		}
		if trouble != nil {
			log.Warn("a database can't be searched for a service of --report; its reports answer 503 until it is found", "name", name, "error", trouble)
		} else {
			log.Warn("no --sink has this name of --report, and no --db has such a service; its reports answer 503 until it has run", "name", name)
		}
		return nil
	case 1:
		s.services[name] = found[0].database
		return s.checkViews("service", name, found[0].views)
	}
	return fmt.Errorf("the service %s is in %s and in %s: give only one of them with --db", name, safeurl.Show(found[0].database), safeurl.Show(found[1].database))
}

// home is a database that has a service.
type home struct {
	database string
	views    []string
}

// findService returns the databases that have a service, and the errors of those that can't be read.
func findService(ctx context.Context, name string, databases []string) ([]home, error) {
	ctx, cancel := context.WithTimeout(ctx, lookMax)
	defer cancel()
	homes := make([]home, len(databases))
	errs := make([]error, len(databases))
	var looks sync.WaitGroup
	for i, database := range databases {
		looks.Go(func() { homes[i], errs[i] = lookInto(ctx, name, database) })
	}
	looks.Wait()
	return slices.DeleteFunc(homes, func(h home) bool { return h.database == "" }), errors.Join(errs...)
}

func lookInto(ctx context.Context, service, database string) (home, error) {
	r, err := viewread.Open(viewread.OfService(service, database), viewread.Options{})
	if err != nil {
		return home{}, err
	}
	views, err := r.Views(ctx)
	if errors.Is(err, viewread.ErrNoVersion) {
		return home{}, r.Close()
	}
	if err := errors.Join(err, r.Close()); err != nil {
		return home{}, fmt.Errorf("%s: %w", safeurl.Show(database), err)
	}
	return home{database, xslices.Map(views, func(v viewread.View) string { return v.Name })}, nil
}
