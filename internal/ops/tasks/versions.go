package tasks

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/ops/servicedb"
)

// taskPlace is a database that has a version of a service.
type taskPlace struct {
	service, address, logID string
	version                 int
	transactions            int64
}

// taskPlaces returns the databases of all views that may be services, by their numbers of transactions.
func taskPlaces(letters *servicedb.Letters, rows []driver.Row) []*taskPlace {
	var all []*taskPlace
	for _, r := range rows {
		if version, _ := letters.Stored(r.Ref); version != 1 { // the versions of a service have a database each
			continue
		}
		address := letters.Address(r.Ref)
		if n := len(all); n == 0 || all[n-1].service != r.Name || all[n-1].address != address {
			all = append(all, &taskPlace{service: r.Name, address: address, logID: r.LogID, version: r.Version})
		}
		all[len(all)-1].transactions += int64(r.HighWaterMark + 1)
	}
	slices.Reverse(all) // of two with the same number, the later version comes first
	slices.SortStableFunc(all, func(a, b *taskPlace) int { return cmp.Compare(b.transactions, a.transactions) })
	return all
}

// oneLogEach keeps the versions of each service that follow one log: that of --log, or else that of
// the highest version. After a restore, an old version may have more transactions, of the lost log.
func oneLogEach(o Options, places []*taskPlace) ([]*taskPlace, error) {
	chosen := map[string]*taskPlace{}
	for _, p := range places {
		if best := chosen[p.service]; best == nil || p.version > best.version {
			chosen[p.service] = p
		}
	}
	other := func(p *taskPlace) bool { return p.logID != chosen[p.service].logID }
	if !slices.ContainsFunc(places, other) {
		return places, nil
	}
	logID, err := o.LogID()
	if err != nil {
		return nil, err
	}
	if logID == "" {
		for _, name := range slices.Sorted(maps.Keys(chosen)) {
			if slices.ContainsFunc(places, func(p *taskPlace) bool { return p.service == name && other(p) }) {
				fmt.Fprintf(o.Notes, "the versions of %s follow different logs: using version %d, which follows %s; to choose, add --log\n",
					name, chosen[name].version, chosen[name].logID)
			}
		}
		return slices.DeleteFunc(places, other), nil
	}
	for _, p := range places {
		if p.logID == logID {
			chosen[p.service] = p
		}
	}
	return slices.DeleteFunc(places, other), nil
}
