package upkeep

import (
	"context"
	"fmt"
	"regexp"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// PrepareReads gives a transaction the settings of a batch, for reads that come before [Batch.Run].
func (s Store) PrepareReads(ctx context.Context, c sqltable.Conn) error {
	if s.Dialect != sqldialect.PostgreSQL {
		return nil
	}
	return ExecAll(ctx, c, "SELECT "+sameEverywhere+", "+byIndexes)
}

var settingName = regexp.MustCompile(`set_config\('(\w+)'`)

// KeepSettings reads the settings that [Batch.Run] changes for the rest of a transaction. It returns a
// function that sets them back, for SQL that must not depend on whether there are views.
// [Store.PrepareReads] changes them again.
func (s Store) KeepSettings(ctx context.Context, c sqltable.Conn) (restore func() error, _ error) {
	if s.Dialect != sqldialect.PostgreSQL {
		return func() error { return nil }, nil
	}
	var reads, writes []string
	for i, match := range settingName.FindAllStringSubmatch(sameEverywhere+byIndexes, -1) {
		reads = append(reads, fmt.Sprintf("current_setting('%s')", match[1]))
		writes = append(writes, fmt.Sprintf("set_config('%s', $%d, true)", match[1], i+1))
	}
	values := make([]any, len(reads))
	for i := range values {
		values[i] = new(string)
	}
	restore = func() error {
		_, err := c.Affected(ctx, "SELECT "+strings.Join(writes, ", "), values...)
		return err
	}
	return restore, First(ctx, c, "SELECT "+strings.Join(reads, ", "), values...)
}
