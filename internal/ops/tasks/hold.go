package tasks

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/waltz-log/waltz/internal/base/partset"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/internal/text/yamlfile/mistake"
	"github.com/waltz-log/waltz/waltz"
)

// Held returns the services whose reactions wait for their release.
func (t *Set) Held(ctx context.Context) (services []string, _ error) {
	for _, service := range t.Services() {
		x, err := t.index(ctx, service)
		if err != nil {
			return nil, err
		}
		hold, err := x.Hold(ctx, []string{t.logs[service]}, x.Set()...)
		if err != nil {
			return nil, err
		}
		losses, err := x.Losses(ctx)
		if err != nil {
			return nil, err
		}
		if hold.Applies() || losses.Open() != nil {
			services = append(services, service)
		}
	}
	return services, nil
}

// Release releases the services that have reactions or losses, in the partitions of their databases, and returns
// their names. Call [Set.KeepFollowers] first.
func (t *Set) Release(ctx context.Context, c *waltz.Client) (services []string, _ error) {
	for _, service := range t.Services() {
		x, names, err := t.reactions(ctx, service)
		if err != nil {
			return services, err
		}
		losses, err := x.Losses(ctx)
		if err != nil {
			return services, err
		}
		if len(names)+len(losses) == 0 {
			continue
		}
		limited, cancel := t.o.Limit(ctx)
		err = Release(limited, c, service, x.Set(), losses.Open()...)
		cancel()
		if err != nil {
			return services, err
		}
		services = append(services, service)
	}
	return services, nil
}

// Release lets the reactions of a service run in a restored log, and accepts some losses. A second call
// does no harm.
func Release(ctx context.Context, c *waltz.Client, service string, partitions []waltz.Partition, losses ...string) error {
	err := appendToEach(ctx, c, partitions, &reaction.Record{Step: reaction.Released, Service: service}, reaction.ReleaseKey(service, c.LogID(), time.Now()))
	for _, name := range losses {
		key := reaction.LossKey(service, reaction.Accepted, name, time.Now())
		err = errors.Join(err, appendToEach(ctx, c, partitions, &reaction.Record{Step: reaction.Accepted, Service: service}, key))
	}
	return err
}

// Switched is the result of [Set.Switch].
type Switched struct {
	Service  string `json:"service"`
	Reaction string `json:"reaction"`
	Paused   bool   `json:"paused"`
}

// Switch pauses or resumes [Options.Reaction] in all partitions of the log, also in those of other databases.
func (t *Set) Switch(ctx context.Context, c *waltz.Client, step reaction.Step) (out Switched, _ error) {
	ctx, cancel := t.o.Limit(ctx)
	defer cancel()
	if err := t.KeepFollowers(c); err != nil {
		return out, err
	}

	var services, known []string
	for _, service := range t.Services() {
		_, names, err := t.reactions(ctx, service)
		if err != nil {
			return out, err
		}
		if slices.Contains(names, t.o.Reaction) {
			services = append(services, service)
		}
		known = append(known, names...)
	}
	if len(services) != 1 {
		const text = "%d services have the reaction %q: want one; check its name, --db and --service%s"
		return out, fmt.Errorf(text, len(services), t.o.Reaction, mistake.Suggestion(t.o.Reaction, known))
	}

	out = Switched{services[0], t.o.Reaction, step == reaction.Paused}
	record := &reaction.Record{Step: step, Service: t.Lane(out.Service, out.Reaction, 0).Service, Reaction: out.Reaction}
	return out, appendToEach(ctx, c, partset.Set(nil).In(c.Partitions()), record, record.SwitchKey(time.Now()))
}

// reactions returns the index of a service, and the names of its reactions.
func (t *Set) reactions(ctx context.Context, service string) (x *reaction.Index, names []string, err error) {
	if x, err = t.index(ctx, service); err == nil {
		names, err = x.Names(ctx, x.Set().First())
	}
	return x, names, err
}

// appendToEach gives each partition a record, so that an instance can start while another partition is away.
func appendToEach(ctx context.Context, c *waltz.Client, partitions []waltz.Partition, record *reaction.Record, key string) error {
	errs := make([]error, len(partitions))
	var appending sync.WaitGroup
	for i, p := range partitions {
		appending.Go(func() {
			if _, err := appendRecord(ctx, c, p, key, record); err != nil {
				errs[i] = fmt.Errorf("tell the reactions of %s in partition %d: %w; other partitions may have the change already, so repeat the command", record.Service, p, err)
			}
		})
	}
	appending.Wait()
	return errors.Join(errs...)
}

// appendRecord appends a record whose idempotency key is new.
func appendRecord(ctx context.Context, c *waltz.Client, p waltz.Partition, key string, r *reaction.Record) (waltz.ID, error) {
	end, err := c.Bounds(ctx, p)
	if err != nil {
		return waltz.None, err
	}
	return c.Append(ctx, p, waltz.Transaction{Header: reaction.Header, Data: r.Data(), Key: key, Unseen: end.HighWaterMark + 1, Stamp: end.Stamp})
}
