package health

import (
	"fmt"
	"strings"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/sql/heartbeat"
	"github.com/waltz-log/waltz/internal/text/runbook"
)

// retrying returns the finding for a job that a process keeps trying. about names the process.
func retrying(about string, f retry.Failure) Finding {
	text := fmt.Sprintf("It can't %s, and has tried %d times. The last error: %.300q.", f.Job, f.Attempts, f.Error)
	found := Finding{Level: Warn, About: about, Text: text, Runbook: runbook.Retrying, stage: jobFails}

	switch {
	case f.Job == heartbeat.JobDecide:
		found.Text = fmt.Sprintf("It can't %s: %d have failed lately. The last error: %.300q.", f.Job, f.Attempts, f.Error)
		found.stage = 0
	case f.Job == heartbeat.JobKeepUp:
		found.Text = fmt.Sprintf("It can't %s. One instance has lately not served %d requests, and reports %.300q.", f.Job, f.Attempts, f.Error)
		found.Runbook = runbook.Overload
		found.stage = 0
	case f.Job == heartbeat.JobFindKeys, f.Job == heartbeat.JobDestroyKeys, f.Job == heartbeat.JobOpenValues, f.Job == heartbeat.JobNames:
		found.Level = Bad
		found.stage = 0
	case f.Job == heartbeat.JobPublish:
		const text = "It can't %s, so it is no longer checked against other services and databases. The error: %.300q. If they are too large, %s. Otherwise let its role append."
		found = Finding{Level: Bad, About: about, Text: fmt.Sprintf(text, f.Job, f.Error, makeRoom), Runbook: runbook.ServicesDisagree}
	case f.Job == heartbeat.JobReadDeclarations:
		const text = "It can't %s, so it is not checked against other services and databases. The error: %.300q."
		found = Finding{Level: Warn, About: about, Text: fmt.Sprintf(text, f.Job, f.Error), Runbook: runbook.ServicesDisagree}
	case strings.HasPrefix(f.Job, "log in to "):
		found.stage = blocked
	}
	return found
}
