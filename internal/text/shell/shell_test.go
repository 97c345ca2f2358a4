package shell

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAShellReadsTheSameWords(t *testing.T) {
	words := []string{"", "plain", "sqlite:///a/b.db", "two words", "it's", `"$(echo x)"`, "`echo x`", "~", "=ls", "#x", "a\nb", "ü", "{a,b}"}
	for c := byte(1); c < 128; c++ {
		words = append(words, string(c), "a"+string(c)+"b")
	}
	script := `printf '%s\0'`
	for _, word := range words {
		script += " " + Quote(word)
	}
	out, err := exec.Command("sh", "-c", script).Output()
	require.NoError(t, err)
	require.Equal(t, append(words, ""), strings.Split(string(out), "\x00"))
	require.Equal(t, "zk://a:1,b:2/waltz", Quote("zk://a:1,b:2/waltz"))
}
