package main

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/archive"
	"github.com/waltz-log/waltz/internal/archive/objectstore"
	"github.com/waltz-log/waltz/internal/archive/objectstore/s3"
	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/backup/restore"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/metadata"
)

// restoreSource is the backup that is restored, with the earlier backups that it needs.
type restoreSource struct {
	*backup.Reader
	archives []restoreArchive // the oldest first; the last one is the backup itself
}

// restoreArchive is one backup at its present address.
type restoreArchive struct {
	metadata.EarlierArchive
	store objectstore.Store
}

func acceptsLoss(cmd *cobra.Command) bool {
	return cmd.Flag("accept-data-loss").Value.String() == "true"
}

// planRestoreOf opens the backups that the flags name, and decides what is restored of them.
func planRestoreOf(cmd *cobra.Command) (restorePlan, error) {
	u, err := parseUntil(cmd)
	if err != nil {
		return restorePlan{}, err
	}
	s, err := openRestoreSource(cmd)
	if err != nil {
		return restorePlan{}, err
	}
	plan, err := planRestore(cmd, s.Reader, u)
	if err != nil {
		return plan, err
	}
	if acceptsLoss(cmd) {
		if err := s.cutAtEarlierDamage(cmd, u, &plan); err != nil {
			return plan, err
		}
	}
	plan.Address = s.archives[len(s.archives)-1].Address
	if cmd.Flag("adopt").Value.String() == "true" {
		plan.Adopt = &restore.Adoption{Verify: acceptsLoss(cmd)}
		for _, a := range s.archives {
			plan.Adopt.Archives = append(plan.Adopt.Archives, restore.Archive{EarlierArchive: a.EarlierArchive, Packs: archive.New(a.store, a.ClusterKey)})
		}
	}
	return plan, nil
}

// openArchiveFlag opens an address in a flag, and makes it independent of the working directory.
func openArchiveFlag(flag, address string) (restoreArchive, error) {
	store, err := s3.Open(address)
	if err != nil {
		return restoreArchive{}, usagef("--%s: %w", flag, err)
	}
	if _, isS3, _ := objectstore.Parse(address); !isS3 {
		address = store.String()
	}
	return restoreArchive{metadata.EarlierArchive{Address: address}, store}, nil
}

func openRestoreSource(cmd *cobra.Command) (restoreSource, error) {
	own, err := openArchiveFlag("from", cmd.Flag("from").Value.String())
	if err != nil {
		return restoreSource{}, err
	}
	moved, err := movedBackups(cmd)
	if err != nil {
		return restoreSource{}, err
	}
	var s restoreSource
	if s.Reader, err = openRestored(cmd, own.store); err != nil {
		return s, err
	}
	opened := map[string]objectstore.Store{}
	stop := progress(cmd.Context(), cmd.ErrOrStderr(), func() string { return "looking at the earlier backups" })
	err = s.OpenEarlier(cmd.Context(), func(address string) (store backup.Store, err error) {
		opened[address], err = s3.Open(address)
		return opened[address], err
	}, moved...)
	stop()
	if err != nil {
		return s, err
	}
	for _, e := range s.Archives() {
		s.archives = append(s.archives, restoreArchive{e, opened[e.Address]})
	}
	own.ClusterKey = s.ClusterKey
	own.Cuts = s.Last()
	s.archives = append(s.archives, own)
	return s, nil
}

// movedBackups returns the addresses in --earlier.
func movedBackups(cmd *cobra.Command) ([]string, error) {
	addresses, err := cmd.Flags().GetStringArray("earlier")
	if err != nil {
		return nil, err
	}
	var moved []string
	for _, address := range addresses {
		a, err := openArchiveFlag("earlier", address)
		if err != nil {
			return nil, err
		}
		moved = append(moved, a.Address)
	}
	return moved, nil
}

// openRestored opens the backup, or with --accept-data-loss each partition up to its first loss.
func openRestored(cmd *cobra.Command, store objectstore.Store) (*backup.Reader, error) {
	if !acceptsLoss(cmd) {
		return backup.Open(cmd.Context(), store)
	}
	r, damage, err := findIntact(cmd, store)
	if err != nil || damage == nil {
		return r, err
	}
	if len(r.Damage) == 0 {
		warnf(cmd, "%v; all that can still be read is restored", damage)
	}
	for _, p := range slices.Sorted(maps.Keys(r.Damage)) {
		warnOfLoss(cmd, r, p)
	}
	return r, nil
}

func findIntact(cmd *cobra.Command, store objectstore.Store) (*backup.Reader, *backup.DamageError, error) {
	stop := progress(cmd.Context(), cmd.ErrOrStderr(), func() string { return fmt.Sprintf("reading all of %s to find its damage", store) })
	defer stop()
	return backup.OpenIntact(cmd.Context(), store)
}

func warnOfLoss(cmd *cobra.Command, intact *backup.Reader, p txn.Partition) {
	cause := "the backup is damaged"
	if d := intact.Damage[p]; d != nil {
		cause = d.Error()
	}
	warnf(cmd, "%s; partition %d loses its transactions from %d on", cause, p, intact.Ends[p].Last+1)
}

// cutAtEarlierDamage ends the partitions that have lost transactions in an earlier backup.
func (s restoreSource) cutAtEarlierDamage(cmd *cobra.Command, u untilFlags, plan *restorePlan) error {
	for _, a := range s.archives[:len(s.archives)-1] {
		intact, _, err := findIntact(cmd, a.store)
		if err != nil {
			return err
		}
		for p, last := range intact.Last() {
			if last >= min(a.Cuts[p], plan.Cut[p]) {
				continue
			}
			warnOfLoss(cmd, intact, txn.Partition(p))
			if u.name != untilEnd {
				return usagef("the partitions would end at different moments, so nothing was written. Choose --until end, "+
					"or for a consistent state restore from %s with --until complete", a.store)
			}
			plan.Cut[p] = last
			plan.complete = backupTime{}
		}
	}
	return nil
}

func isBackupDamage(err error) bool {
	_, damaged := errors.AsType[*backup.DamageError](err)
	return damaged || archive.IsDamage(err)
}

// adviseRestore adds the remedy to an error about a backup.
func adviseRestore(cmd *cobra.Command, err error) error {
	const putBack = "put a good copy of it there and run this command again"
	switch {
	case errors.Is(err, restore.ErrNothingToAdopt):
		return usagef("%w: restore it without --adopt", err)
	case errors.Is(err, backup.ErrNeedsEarlier):
		return fmt.Errorf("%w. If that backup has moved, give its new address with --earlier", err)
	case !isBackupDamage(err):
		return err
	case acceptsLoss(cmd):
		return fmt.Errorf("%w: %s", err, putBack)
	}
	return fmt.Errorf("%w: %s, or add --accept-data-loss to end each partition before its first lost transaction", err, putBack)
}
