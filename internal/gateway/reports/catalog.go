package reports

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/gateway/problem"
	"github.com/waltz-log/waltz/internal/ops/health"
	"github.com/waltz-log/waltz/internal/ops/viewread"
	"github.com/waltz-log/waltz/waltz"
)

// searchEvery is how often the databases are searched for a service that none of them has yet.
const searchEvery = 2 * time.Second

// catalog owns a source for each selected sink and service.
type catalog struct {
	o        Options
	client   *waltz.Client
	selected *Selection
	stop     context.CancelFunc
	searches sync.WaitGroup
	loaded   atomic.Bool // setSinks has been called

	changing  sync.Mutex // guards the next four; it is taken before mu
	moreSinks []Sink
	services  map[string]string
	logs      map[string]*waltz.Client // of the sinks that don't read client
	closed    bool

	mu      sync.Mutex
	entries map[string]entry // by name; the map is replaced, and never changed
}

// entry is a sink or service with its selected views.
type entry struct {
	*source
	views    []string // they may include the wildcard
	declared []string // the tables and views in a sink's files
}

func newCatalog(client *waltz.Client, selected *Selection, o Options) *catalog {
	ctx, stop := context.WithCancel(context.Background())
	c := &catalog{o: o, client: client, selected: selected, stop: stop, services: maps.Clone(selected.services), logs: map[string]*waltz.Client{}}
	c.change(func() {})
	for name, database := range selected.services {
		if database == "" {
			c.searches.Go(func() { c.search(ctx, name) })
		}
	}
	return c
}

// all returns the entries by name. Nobody must change them.
func (c *catalog) all() map[string]entry {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.entries
}

func (c *catalog) setSinks(sinks []Sink) {
	c.change(func() { c.moreSinks = sinks })
	c.loaded.Store(true)
}

// search waits until exactly one database has a service.
func (c *catalog) search(ctx context.Context, name string) {
	job := retry.Job{Name: "find the service " + name, Logger: c.o.Logger, Pauses: retry.Backoff{Min: searchEvery, Max: 4 * searchEvery}}
	defer job.Reset()
	for pause := searchEvery; retry.Sleep(ctx, pause) == nil; {
		found, err := findService(ctx, name, c.selected.databases)
		if len(found) == 1 {
			c.change(func() { c.services[name] = found[0].database })
			return
		}
		if err != nil {
			pause = job.Failed(ctx, err)
		}
	}
}

// change calls edit, and brings the entries up to date. A source that is still right stays open.
func (c *catalog) change(edit func()) {
	c.changing.Lock()
	defer c.changing.Unlock()
	if c.closed {
		return
	}
	edit()
	old := c.all()
	entries := map[string]entry{}
	add := func(from viewread.Source, file health.Captured, e entry) {
		e.source = old[from.Name].source
		client := cmp.Or(c.logs[from.Name], c.client)
		if e.source == nil || e.client != client || !reflect.DeepEqual(e.from, from) {
			e.source = openSource(from, file, client, c.o)
		}
		entries[from.Name] = e
	}
	sinks := byName(slices.Concat(c.selected.sinks, c.moreSinks))
	for name, files := range sinks {
		if views := c.selected.viewsOfSink(name); len(views) > 0 {
			file, _ := files[0].(health.Captured)
			add(viewread.OfSink(files[0], files[1:]...), file, entry{views: views, declared: declared(files)})
		}
	}
	for name, database := range c.services {
		if sinks[name] == nil {
			add(viewread.OfService(name, database), nil, entry{views: c.selected.views[name]})
		}
	}
	c.mu.Lock()
	c.entries = entries
	c.mu.Unlock()
	for name, e := range old {
		if entries[name].source == e.source {
			continue
		}
		if err := e.close(); err != nil {
			c.o.Logger.Warn("the database of a replaced sink was not closed", "name", name, "error", err)
		}
	}
}

func (c *catalog) close() (err error) {
	c.stop()
	c.searches.Wait()
	c.changing.Lock()
	defer c.changing.Unlock()
	if c.closed {
		return nil
	}
	c.closed = true
	for _, e := range c.all() {
		err = errors.Join(err, e.close())
	}
	return err
}

// find returns the source of a report that is served.
func (c *catalog) find(ctx context.Context, name, view string) (*source, error) {
	loading := c.selected.moreSinks && !c.loaded.Load() // read first, or the entries could be older
	e, has := c.all()[name]
	if !has && loading { // a follower that comes back after a restart must try again
		return nil, problem.Unavailable("the gateway is still loading its sinks: try again")
	}
	if !has {
		return nil, noReport(name, view)
	}
	served, err := e.serves(ctx, view)
	switch {
	case err != nil:
		return nil, e.explain(err, view)
	case !served:
		return nil, noReport(name, view)
	case e.unusable != nil:
		return nil, e.explain(e.unusable, view)
	}
	return e.source, nil
}

// serves reports whether a view is selected, if it exists.
func (e entry) serves(ctx context.Context, view string) (bool, error) {
	switch {
	case view == wildcard:
		return false, nil
	case slices.Contains(e.views, view):
		return true, nil
	case !slices.Contains(e.views, wildcard):
		return false, nil
	case !e.from.Service && !e.from.Captured: // no view is private
		return true, nil
	}
	return e.isPublic(ctx, view)
}

// selects is serves for a view that is described.
func (e entry) selects(v viewread.View) bool {
	return slices.Contains(e.views, v.Name) || !v.Private && slices.Contains(e.views, wildcard)
}
