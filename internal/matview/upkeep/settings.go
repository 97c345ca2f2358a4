package upkeep

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// sameEverywhere has the settings of PostgreSQL on which the values of expressions depend.
var sameEverywhere = map[string]string{
	"TimeZone": "UTC", "DateStyle": "ISO, MDY", "IntervalStyle": "postgres",
	"extra_float_digits": "1", "bytea_output": "hex",
	"standard_conforming_strings": "on", "transform_null_equals": "off", "array_nulls": "on",
}

// byIndexes makes PostgreSQL follow indexes even into a table that it believes to be empty, and
// plan only once.
var byIndexes = map[string]string{
	"enable_seqscan": "off", "enable_bitmapscan": "off", "enable_hashjoin": "off",
	"enable_mergejoin": "off", "enable_memoize": "off", "jit": "off",
	"max_parallel_workers_per_gather": "0", "plan_cache_mode": "force_generic_plan",
	"join_collapse_limit": "1",
}

// batchSettings is the select list that gives a transaction the settings of a batch.
var batchSettings = setLocal(sameEverywhere) + ", " + setLocal(byIndexes)

// setLocal returns a select list that changes settings until the transaction ends.
func setLocal(settings map[string]string) string {
	return xslices.Join(slices.Sorted(maps.Keys(settings)), ", ", func(name string) string {
		return fmt.Sprintf("set_config('%s', '%s', true)", name, settings[name])
	})
}

// PrepareReads gives a transaction the settings of a batch, for reads that come before [Batch.Run].
func (s Store) PrepareReads(ctx context.Context, c sqltable.Conn) error {
	if s.Dialect != sqldialect.PostgreSQL {
		return nil
	}
	return sqltable.ExecAll(ctx, c, "SELECT "+batchSettings)
}

// KeepSettings reads the settings that [Batch.Run] changes for the rest of a transaction. It returns a
// function that sets them back, for SQL that must not depend on whether there are views.
// [Store.PrepareReads] changes them again.
func (s Store) KeepSettings(ctx context.Context, c sqltable.Conn) (restore func() error, _ error) {
	if s.Dialect != sqldialect.PostgreSQL {
		return func() error { return nil }, nil
	}
	var reads, writes []string
	for i, name := range slices.Concat(slices.Sorted(maps.Keys(sameEverywhere)), slices.Sorted(maps.Keys(byIndexes))) {
		reads = append(reads, fmt.Sprintf("current_setting('%s')", name))
		writes = append(writes, fmt.Sprintf("set_config('%s', $%d, true)", name, i+1))
	}
	values := make([]any, len(reads))
	for i := range values {
		values[i] = new(string)
	}
	restore = func() error {
		_, err := c.Affected(ctx, "SELECT "+strings.Join(writes, ", "), values...)
		return err
	}
	return restore, sqltable.First(ctx, c, "SELECT "+strings.Join(reads, ", "), values...)
}
