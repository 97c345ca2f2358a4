package pgsource

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/waltz-log/waltz/internal/base/xslices"
)

const (
	hostTimeMax = 3 * time.Second
	// strayBytesMax is how far a copy of the slot may be behind, if something keeps it up to date.
	strayBytesMax = 256 << 20
)

// Stray is a slot with the capture's name on another host of the address, as after a switchover. A capturer
// never drops it, because it can't tell it from the copy that a failover manager keeps.
type Stray struct {
	Host    string `json:"host"`
	Unknown bool   `json:"unknown,omitempty"` // the host can't be asked
	Synced  bool   `json:"synced,omitempty"`  // by PostgreSQL
	Behind  bool   `json:"behind,omitempty"`  // nothing keeps it up to date

	lagsAt int64 // its position, if the primary's slot is ahead
}

// Text describes the stray, with a remedy.
func (s Stray) Text(slot string) string {
	drop := Script("SELECT pg_drop_replication_slot(" + literal(slot) + ")")
	switch {
	case s.Unknown:
		return fmt.Sprintf("%s can't be asked for the slot %s. If a failover has left it there, it holds WAL until you run there: %s", s.Host, slot, drop)
	case s.Synced:
		return fmt.Sprintf("the standby %s has an outdated copy of the slot %s, which holds WAL until it is synchronized: check sync_replication_slots there", s.Host, slot)
	}
	return fmt.Sprintf("the standby or former primary %s has a slot %s, which holds WAL. Unless a failover manager or another capture uses it, run there: %s", s.Host, slot, drop)
}

// host is one server of an address.
type host struct {
	name   string
	source *Source // leads only to this server
	answer
}

// answer is what a server says about itself and the slot.
type answer struct {
	Started                         string // "" if it has not answered
	Standby, Exists, Synced, Active bool
	Confirmed                       int64
}

const hostSQL = `SELECT json_build_object('Started', pg_postmaster_start_time(), 'Standby', pg_is_in_recovery(),
	'Exists', s.slot_name IS NOT NULL, 'Synced', to_jsonb(s)->'synced', 'Active', s.active, 'Confirmed', s.confirmed_flush_lsn - '0/0')
FROM (SELECT) one LEFT JOIN pg_replication_slots s ON s.slot_name = $1 AND s.database = current_database() AND s.plugin = 'pgoutput'`

// askHosts asks all servers of the address at once, if it has several.
func (s *Source) askHosts(ctx context.Context) []host {
	var hosts []host
	first := &pgconn.FallbackConfig{Host: s.config.Host, Port: s.config.Port, TLSConfig: s.config.TLSConfig}
	for _, try := range append([]*pgconn.FallbackConfig{first}, s.config.Fallbacks...) { // with and without TLS
		_, name := pgconn.NetworkAddress(try.Host, try.Port)
		if known := xslices.Find(hosts, func(h host) bool { return h.name == name }).source; known != nil {
			known.config.Fallbacks = append(known.config.Fallbacks, try)
			continue
		}
		config := s.config.Copy()
		config.Host, config.Port, config.TLSConfig = try.Host, try.Port, try.TLSConfig
		config.Fallbacks = nil
		config.ValidateConnect = nil
		hosts = append(hosts, host{name: name, source: &Source{config: config, login: s.login, shown: name, object: s.object}})
	}
	if len(hosts) == 1 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, hostTimeMax)
	defer cancel()
	var asking sync.WaitGroup
	for i, h := range hosts {
		asking.Go(func() { // a failure leaves Started empty
			_ = h.source.With(ctx, func(c *Conn) error { return c.QueryRow(ctx, hostSQL, s.object).Scan(&hosts[i].answer) })
		})
	}
	asking.Wait()
	return hosts
}

// Strays returns the slots on the other hosts, except synchronized ones that are up to date. With the
// result of an earlier call, a slot is also behind if it has not moved since.
func (s *Source) Strays(ctx context.Context, earlier ...Stray) []Stray {
	return straysOf(s.askHosts(ctx), earlier)
}

func straysOf(hosts []host, earlier []Stray) (strays []Stray) {
	primary := xslices.Find(hosts, func(h host) bool { return h.Started != "" && !h.Standby })
	for _, h := range hosts {
		if h.Started == "" {
			strays = append(strays, Stray{Host: h.name, Unknown: true})
		}
		if !h.Exists || h.Started == primary.Started {
			continue
		}
		stray := Stray{Host: h.name, Synced: h.Synced && h.Standby, Behind: primary.Started != "" && !primary.Exists}
		if lag := primary.Confirmed - h.Confirmed; lag > 0 {
			stray.lagsAt = h.Confirmed
			still := slices.ContainsFunc(earlier, func(was Stray) bool { return was.Host == h.name && was.lagsAt == h.Confirmed })
			stray.Behind = still || lag > strayBytesMax
		}
		if !stray.Synced || stray.Behind {
			strays = append(strays, stray)
		}
	}
	return strays
}

// RemoveStrays drops the slot from this server's standbys, unless it is synchronized or in use there. It
// returns their names. Call it after [Conn.Remove]. [Source.Strays] then reports what is left, also after a failure.
func (c *Conn) RemoveStrays(ctx context.Context) (removed []string) {
	const drop = "SELECT pg_drop_replication_slot($1) FROM pg_control_system() WHERE system_identifier = $2 AND pg_is_in_recovery()"
	hosts := slices.DeleteFunc(c.source.askHosts(ctx), func(h host) bool { return !h.Exists || h.Synced || h.Active })
	var system int64
	if len(hosts) == 0 || c.QueryRow(ctx, "SELECT system_identifier FROM pg_control_system()").Scan(&system) != nil {
		return nil
	}
	for _, h := range hosts {
		err := h.source.With(ctx, func(standby *Conn) error { return standby.QueryRow(ctx, drop, c.source.object, system).Scan(nil) })
		if err == nil {
			removed = append(removed, h.name)
		}
	}
	return removed
}
