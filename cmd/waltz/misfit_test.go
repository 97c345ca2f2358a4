package main

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/internal/test/trimmedlog"
	"github.com/waltz-log/waltz/waltz"
)

func TestEveryStatusCommandSeesEveryMisfit(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	// A service refuses a log that discards. So the views are made on another log, and get the marks of this one.
	address, log := trimmedlog.New(t)
	stamp, err := applier.FromClient(log).Stamp(t.Context(), 0, trimmedlog.Last)
	require.NoError(t, err)
	dir := t.TempDir()
	first, err := waltz.Dial(t.Context(), "file://"+dir+"/log?partitions=1", waltz.Options{Schemes: []waltz.Scheme{embedded.Scheme}})
	require.NoError(t, err)
	require.NoError(t, first.Close())
	file := stockFile(t, dir, 1, "")
	sinkDB := "sqlite://" + dir + "/stock.db"
	serviceDB := sqliteFile(t)
	commandSays(t, 0, "", "sink", "rebuild", file, "--log=file://"+dir+"/log")
	require.NoError(t, service.Migrate(t.Context(), service.Options{
		Name: "shop", Database: sqlite.At(serviceDB), Log: "file://" + dir + "/log", Schemes: []waltz.Scheme{embedded.Scheme},
	}, service.Apply("nothing", func(*service.Writes, struct{}) {})))

	const update = "UPDATE waltz_high_water_marks SET "
	fitting := fmt.Sprintf("log_id = '%s', high_water_mark = %d, stamp = %d, last_error_code = ''", log.LogID(), trimmedlog.Last, stamp)
	for _, c := range []struct{ name, change, verdict, status, sinkStatus string }{
		{"it fits", fitting, "fits", "all is well", "10            0"},
		{"the log is shorter", "high_water_mark = 99", "ahead", "that this log lacks", "ahead of the log"},
		{"the log has grown again", "stamp = stamp + 1", "ahead", "that this log lacks", "ahead of the log"},
		{"another log", "log_id = 'other'", "other_log", "another log", "another log"},
		{"the log is trimmed", "high_water_mark = 1", "trimmed", "can't skip it", "can't skip it"},
		{"a part of a batch", "stamp = -1", "damaged", "before its end", "is damaged"},
		{"a gap", "stamp = -1, last_error_code = 'gap'", "inconsistent", "lack a transaction below", "lack a transaction below"},
		{"a dump", "stamp = -1, last_error_code = 'dump'", "inconsistent", "a dump was loaded", "a dump was loaded"},
	} {
		t.Run(c.name, func(t *testing.T) {
			code := 1
			if c.verdict == "fits" {
				code = 0
			}
			at := "--log=" + address
			verdict := fmt.Sprintf(`"verdict":%q`, c.verdict)
			for _, db := range []string{sinkDB, serviceDB} {
				require.NoError(t, sqldb.Exec(t.Context(), db, update+fitting))
				require.NoError(t, sqldb.Exec(t.Context(), db, update+c.change))
				commandSays(t, code, verdict, "view", "check", "--db", db, at, "-o", "json")
				commandSays(t, code, c.status, "status", "--db", db, at)
			}
			if c.verdict == "ahead" {
				commandSays(t, code, "on an empty database", "status", "--db", serviceDB, at)
			}
			commandSays(t, code, c.status, "status", "--sink", file, at)
			commandSays(t, 0, c.sinkStatus, "sink", "status", file, at)
			commandSays(t, 0, verdict, "service", "status", "--db", serviceDB, at, "-o", "json")
			commandSays(t, code, verdict, "service", "verify", "--db", serviceDB, at, "-o", "json")
			if code != 0 {
				commandSays(t, 0, "?       0\nshop version 1 ", "service", "status", "--db", serviceDB, at)
			}
		})
	}
}
