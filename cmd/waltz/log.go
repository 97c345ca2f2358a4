package main

import (
	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/waltz"
)

func newLog() *command {
	return newGroup(&cobra.Command{
		Use:     "log",
		Short:   "Append to a log and look into it",
		Example: "  waltz log hwm --log file:///var/tmp/waltz",
	}, newLogAppend(), newLogImport(), newLogExport(), newLogRead(), newLogTail(), newLogKinds(), newLogHWM(), newLogAt(), newLogCapture(),
		newLogVoid(), newLogSeal(), newLogUnseal(), newLogPromote())
}

type hwmResult struct {
	Partition     waltz.Partition `json:"partition"`
	HighWaterMark waltz.ID        `json:"high_water_mark"`
}
