package verify_test

import (
	"log/slog"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/verify"
)

// onLine calls a function before it discards a line of log output.
type onLine func(string)

func (f onLine) Write(line []byte) (int, error) {
	f(string(line))
	return len(line), nil
}

func TestARewriteDuringTheComparisonIsNoDifference(t *testing.T) {
	b := newBank(t, "postgresql")
	b.commit(b.start(), moved, move{1, 10})
	rewrite := sync.OnceFunc(func() { b.exec("ALTER TABLE accounts ALTER balance TYPE numeric USING balance + 0") })
	b.options.Logger = slog.New(slog.NewTextHandler(onLine(func(line string) {
		if strings.Contains(line, "comparing a table") {
			rewrite()
		}
	}), nil))

	result, err := b.tryVerify(verify.Options{Scratch: b.newScratch(), Omit: []string{"moves.run"}})

	require.ErrorContains(t, err, `a migration has run meanwhile, so try again: the definition of "accounts"`, result)
}
