package health

import (
	"fmt"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/text/runbook"
)

// retrying returns the finding for a job that a process keeps trying. about names the process.
func retrying(about string, f retry.Failure) Finding {
	text := fmt.Sprintf("It can't %s, and has tried %d times. The last error: %.300q.", f.Job, f.Attempts, f.Error)
	return Finding{Level: Warn, About: about, Text: text, Runbook: runbook.Retrying}
}
