package upkeep

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/matview/ivm"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// serverSettings has the settings that a batch leaves as the server has them, each with a pattern for the SQL whose
// results may depend on the setting.
var serverSettings = map[sqldialect.Dialect]map[string]*regexp.Regexp{
	sqldialect.MySQL: {
		"div_precision_increment": regexp.MustCompile(`(?i)[^*]/[^*]|\bavg\s*\(`),
		"default_week_format":     regexp.MustCompile(`(?i)\bweek\s*(\(|from)`),
		"lc_time_names":           regexp.MustCompile(`(?i)\b(dayname|monthname)\s*\(|(?-i:%[abMW])`),
		"default_regex_flags":     regexp.MustCompile(`(?i)\b(regexp|rlike)`),
	},
	sqldialect.PostgreSQL: {
		"lc_time":                regexp.MustCompile(`(?is)\bto_(char|date|timestamp)\s*\(.*tm(mon|d)`),
		"lc_numeric":             regexp.MustCompile(`(?i)\bto_(char|number)\s*\(`),
		"lc_monetary":            regexp.MustCompile(`(?i)\bto_(char|number)\s*\(|\bmoney\b`),
		"timezone_abbreviations": regexp.MustCompile(`(?i)\bat time zone\b|\btimezone\s*\(`),
	},
}

// settingsRow is the id of the row in the plan's table that has the first values of the settings, as a JSON object
// whose keys are STEP/SETTING.
const settingsRow = 3

// driftEvery is the time between two comparisons.
const driftEvery = time.Minute

// Drift warns if the server has other settings than those with which views were computed. It does not fill them again:
// open connections keep the old values, so only a fill after a restart of all instances is right.
type Drift struct {
	Store  Store
	Plan   *ivm.Plan // of this program; it may be nil
	Log    *slog.Logger
	Remedy string

	next time.Time
}

// Check compares the settings, if that is due. It makes no query unless a view depends on a setting.
func (d *Drift) Check(ctx context.Context, c sqltable.Conn) {
	if d.Plan == nil || time.Now().Before(d.next) {
		return
	}
	d.next = time.Now().Add(driftEvery)
	if !slices.ContainsFunc(d.Plan.Steps, func(s *ivm.Step) bool { return d.settingsOf(s) != nil }) {
		return
	}
	if err := d.compare(ctx, c); err != nil { // the views are not filled yet, or the batches report the same trouble
		d.Log.Debug("the settings of materialized views were not compared", "error", err)
	}
}

// settingsOf returns the settings on which the rows of a step may depend.
func (d *Drift) settingsOf(s *ivm.Step) (names []string) {
	statements := fmt.Sprint(s.Feeds, s.Merge)
	for name, pattern := range serverSettings[d.Store.Dialect] {
		if pattern.MatchString(statements) {
			names = append(names, name)
		}
	}
	return names
}

func (d *Drift) compare(ctx context.Context, c sqltable.Conn) error {
	stored, err := d.Store.Load(ctx, c)
	if err != nil {
		return err
	}
	recorded, err := d.Store.loadSettings(ctx, c)
	if err != nil {
		return err
	}
	now, err := d.Store.sessionSettings(ctx, c)
	if err != nil {
		return err
	}
	first := map[string]string{}
	for _, s := range stored.Steps {
		for _, name := range d.settingsOf(s) {
			key := s.Name + "/" + name
			value, known := recorded[key]
			if !known {
				value = now[name]
			}
			first[key] = value
			if value != now[name] {
				d.Log.Warn("a setting of the database has changed, so a materialized view may be wrong: "+d.Remedy,
					"views", strings.Join(s.Views, ", "), "setting", name, "was", value, "is", now[name])
			}
		}
	}
	if maps.Equal(first, recorded) {
		return nil
	}
	return d.Store.saveSettings(ctx, c, first)
}

func (s Store) sessionSettings(ctx context.Context, c sqltable.Conn) (map[string]string, error) {
	query := "SELECT name, setting FROM pg_settings WHERE name IN ('%s')"
	if s.Dialect == sqldialect.MySQL {
		query = "SHOW SESSION VARIABLES WHERE Variable_name IN ('%s')"
	}
	names := slices.Sorted(maps.Keys(serverSettings[s.Dialect]))
	all := map[string]string{}
	var name, value string
	err := sqltable.Each(ctx, c, fmt.Sprintf(query, strings.Join(names, "', '")), nil, []any{&name, &value}, func() { all[name] = value })
	return all, err
}

func (s Store) loadSettings(ctx context.Context, c sqltable.Conn) (all map[string]string, _ error) {
	text := "{}"
	if err := sqltable.First(ctx, c, fmt.Sprintf("SELECT plan FROM %s WHERE id = %d", s.Dialect.Quote(s.Prefix), settingsRow), &text); err != nil {
		return nil, err
	}
	err := json.Unmarshal([]byte(text), &all)
	return all, err
}

func (s Store) saveSettings(ctx context.Context, c sqltable.Conn, all map[string]string) error {
	conflict := s.Dialect.OrUpdate("id")
	text, _ := json.Marshal(all) // it consists of strings
	const upsert = "INSERT INTO %s (id, plan) VALUES (%d, %s) %s plan = %[3]s"
	return sqltable.ExecAll(ctx, c, fmt.Sprintf(upsert, s.Dialect.Quote(s.Prefix), settingsRow, s.Dialect.QuoteText(string(text)), conflict))
}

// ForgetSettings ends the warnings of a [Drift]. It is for a transaction that computes all views again.
func (s Store) ForgetSettings(ctx context.Context, c sqltable.Conn) error {
	return sqltable.ExecAll(ctx, c, fmt.Sprintf("DELETE FROM %s WHERE id = %d", s.Dialect.Quote(s.Prefix), settingsRow))
}

// CopySettings continues the warnings of a [Drift] for the steps that are kept of another set of views.
func (s Store) CopySettings(ctx context.Context, c sqltable.Conn, from Store) error {
	all, err := from.loadSettings(ctx, c)
	if err != nil || len(all) == 0 {
		return err
	}
	return s.saveSettings(ctx, c, all)
}
