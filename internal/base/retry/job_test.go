package retry_test

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
)

func TestJobThatKeepsFailing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var board retry.Board
		var output bytes.Buffer
		ctx := retry.WithBoard(t.Context(), &board)
		job := retry.Job{Name: "fill", Logger: slog.New(slog.NewTextHandler(&output, nil)), Pauses: retry.Backoff{Min: time.Second, Max: time.Minute}}

		// The pauses are 1, 2, 4 and 8 seconds.
		for attempt, want := range []int{0, 0, 0, 1} {
			if err := job.Wait(ctx, fmt.Errorf("error %d", attempt)); err != nil {
				t.Fatal(err)
			}
			if got := board.Failures(); len(got) != want {
				t.Fatalf("after attempt %d, the board has %v", attempt, got)
			}
		}
		if got := board.Failures()[0]; got.Error != "error 3" || got.Attempts != 4 || time.Since(got.Since) != 15*time.Second {
			t.Errorf("the board has %+v", got)
		}
		if strings.Count(output.String(), "level=WARN") != 1 {
			t.Errorf("want one warning, got:\n%s", &output)
		}

		time.Sleep(2 * time.Minute)
		if got := board.Failures(); len(got) != 0 {
			t.Errorf("during a long attempt, the board has %v", got)
		}

		job.Failed(ctx, bytes.ErrTooLarge)
		job.Reset()
		if got := board.Failures(); len(got) != 0 {
			t.Errorf("after a success, the board has %v", got)
		}
		if pause := job.Failed(ctx, bytes.ErrTooLarge); pause != time.Second {
			t.Errorf("after a success, the pause is %v", pause)
		}

		job.Failed(ctx, bytes.ErrTooLarge)
		job.Failed(ctx, bytes.ErrTooLarge)
		time.Sleep(time.Minute)
		if got := board.Failures(); len(got) != 0 {
			t.Errorf("after a burst of failures, the board has %v", got)
		}
	})
}
