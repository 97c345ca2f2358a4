package warnings

import (
	"bytes"
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEachTopicIsLoggedOnceUpToALimit(t *testing.T) {
	var out bytes.Buffer
	log := New(slog.New(slog.NewTextHandler(&out, nil)))
	var all sync.WaitGroup
	for n := range 16 {
		all.Go(func() { log.Once("what", strconv.Itoa(n%2), "careful") })
	}
	all.Wait()
	require.Equal(t, 2, strings.Count(out.String(), "level=WARN msg=careful"))
	for n := range topicsMax {
		require.Equal(t, n < topicsMax-2, log.First(Topic{"other", strconv.Itoa(n)}))
	}
}
