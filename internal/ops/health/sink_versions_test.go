package health

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/sinks"
)

func TestReadersOfAnOldVersionWaitForAPromotion(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "sales.yaml")
	w := newWorld(t, embedded.Options{}, Source{Sink: file})
	w.append(`{"n":1}`)
	w.build(file, 1, "times", sinks.BuildOptions{})
	w.append(`{"n":2}`)
	next := w.build(file, 2, "sold", sinks.BuildOptions{})
	awaitStill := func(text string) {
		w.advance(time.Hour)
		w.now()
		w.advance(stillMax)
		w.await(PartViews, Bad, text)
	}

	awaitStill("Version 2 is further, but readers don't see it until you promote it:\nwaltz sink promote " + file)

	w.sources = []Source{{DB: next.DB()}}
	awaitStill("until you promote it:\nwaltz sink promote \"$FILE\"")
}
