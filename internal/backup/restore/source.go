package restore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/waltz-log/waltz/internal/archive"
	"github.com/waltz-log/waltz/internal/archive/objectstore"
	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/usage"
	"github.com/waltz-log/waltz/metadata"
)

// open opens an address in a flag, and makes it independent of the working directory.
func (r Request) open(flag, address string) (Archive, error) {
	store, err := r.Open(address)
	if err != nil {
		return Archive{}, usage.Errorf("--%s: %w", flag, err)
	}
	if _, isS3, _ := objectstore.Parse(address); !isS3 {
		address = store.String()
	}
	return Archive{EarlierArchive: metadata.EarlierArchive{Address: address}, store: store}, nil
}

// openBackups opens the backup, and the earlier backups that it needs.
func (p *Plan) openBackups(ctx context.Context) error {
	own, err := p.request.open("from", p.request.From)
	if err != nil {
		return err
	}
	var moved []string
	for _, address := range p.request.Earlier {
		a, err := p.request.open("earlier", address)
		if err != nil {
			return err
		}
		moved = append(moved, a.Address)
	}
	if p.Backup, err = p.openRestored(ctx, own.store); err != nil {
		return err
	}
	outline, _ := backup.ReadOutline(ctx, own.store) // a damaged backup may have no head
	if beat := outline.Heartbeat; beat != nil && len(beat.KeyGaps) > 0 {
		p.warnf("the backup lacks the keys of at least %s: keep their table of keys, or a dump of it", beat.KeyGaps)
	}
	opened := map[string]objectstore.Store{}
	p.request.Status("looking at the earlier backups")
	err = p.Backup.OpenEarlier(ctx, func(address string) (store backup.Store, err error) {
		opened[address], err = p.request.Open(address)
		return opened[address], err
	}, moved...)
	if err != nil {
		return err
	}
	for _, e := range p.Backup.Archives() {
		p.archives = append(p.archives, Archive{e, archive.New(opened[e.Address], e.ClusterKey), opened[e.Address]})
	}
	own.ClusterKey = p.Backup.ClusterKey
	own.Cuts = p.Backup.Uncut().Last()
	own.Packs = archive.New(own.store, own.ClusterKey)
	p.archives = append(p.archives, own)
	p.Address = own.Address
	if p.request.Adopt {
		p.Adopt = &Adoption{Archives: p.archives, Verify: p.request.AcceptLoss || p.request.AllowHoles}
	}
	return nil
}

// openRestored opens the backup. If data loss is accepted, each damaged partition ends before its
// first unreadable transaction.
func (p *Plan) openRestored(ctx context.Context, store objectstore.Store) (*backup.Reader, error) {
	if !p.request.AcceptLoss {
		if r, err := backup.Open(ctx, store); !p.request.AllowHoles || !isDamage(err) {
			return r, err
		}
	}
	r, damage, err := p.findIntact(ctx, store)
	if err != nil || damage == nil {
		return r, err
	}
	if len(r.Damage) == 0 || p.request.AllowHoles {
		p.warnf("%v; all that can still be read is restored", damage)
	}
	if p.request.AllowHoles {
		return r.Uncut(), nil
	}
	for _, part := range slices.Sorted(maps.Keys(r.Damage)) {
		p.warnOfLoss(r, part)
	}
	return r, nil
}

func (p *Plan) findIntact(ctx context.Context, store objectstore.Store) (*backup.Reader, *backup.DamageError, error) {
	p.request.Status(fmt.Sprintf("reading all of %s to find its damage", store))
	return backup.OpenIntact(ctx, store)
}

func (p *Plan) warnOfLoss(intact *backup.Reader, part txn.Partition) {
	p.shortened = true
	cause := "the backup is damaged"
	if d := intact.Damage[part]; d != nil {
		cause = d.Error()
	}
	p.warnf("%s; partition %d loses its transactions from %d on", cause, part, intact.Ends[part].Last+1)
}

// cutAtEarlierDamage ends the partitions that have lost transactions in an earlier backup.
func (p *Plan) cutAtEarlierDamage(ctx context.Context) error {
	for _, a := range p.archives[:len(p.archives)-1] {
		intact, _, err := p.findIntact(ctx, a.store)
		if err != nil {
			return err
		}
		for part, last := range intact.Last() {
			if last >= min(a.Cuts[part], p.Cut[part]) {
				continue
			}
			p.warnOfLoss(intact, txn.Partition(part))
			if p.request.Until.Name != UntilEnd {
				return usage.Errorf("the partitions would end at different moments, so nothing was written. --allow-holes loses least. Otherwise choose --until end, "+
					"or for a consistent state restore from %s with --until complete", a.store)
			}
			p.Cut[part] = last
			p.Complete = 0
		}
	}
	return nil
}

func isDamage(err error) bool {
	_, damaged := errors.AsType[*backup.DamageError](err)
	return damaged || archive.IsDamage(err)
}

// Advise adds the remedy to an error of [NewPlan] or [Run].
func (p *Plan) Advise(err error) error {
	const putBack = "put a good copy of it there and run this command again"
	switch {
	case errors.Is(err, ErrNothingToAdopt):
		return usage.Errorf("%w: restore it without --adopt", err)
	case errors.Is(err, backup.ErrNeedsEarlier):
		return fmt.Errorf("%w. If that backup has moved, give its new address with --earlier", err)
	case !isDamage(err):
		return err
	case p.request.AcceptLoss:
		return fmt.Errorf("%w: %s, or add --allow-holes", err, putBack)
	case p.request.AllowHoles:
		return fmt.Errorf("%w: %s", err, putBack)
	}
	return fmt.Errorf("%w: %s, or add --allow-holes to keep as much as possible, or add --accept-data-loss to end each partition before its first lost transaction", err, putBack)
}
