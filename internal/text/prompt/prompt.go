// Package prompt asks an operator to confirm what can't be undone.
package prompt

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/term"
)

// Yes writes a question, and reports whether the answer is "yes". Without a terminal it asks nothing, and returns false.
func Yes(ctx context.Context, stdin io.Reader, stderr io.Writer, question string) bool {
	if file, is := stdin.(*os.File); !is || !term.IsTerminal(int(file.Fd())) {
		return false
	}
	fmt.Fprint(stderr, question)

	// Nothing can interrupt a read of a terminal. After a signal, the end of the process ends it.
	answer := make(chan string, 1)
	go func() {
		line, _ := bufio.NewReader(stdin).ReadString('\n') // an error is no confirmation
		answer <- line
	}()

	select {
	case line := <-answer:
		return strings.TrimSpace(line) == "yes"
	case <-ctx.Done():
		return false
	}
}
