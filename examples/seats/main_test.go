package main

import (
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// start starts the program, and returns when it serves.
func start(t *testing.T, program []string, url string) *exec.Cmd {
	t.Helper()
	c := exec.CommandContext(t.Context(), program[0], program[1:]...)
	var log strings.Builder
	c.Stderr = &log
	require.NoError(t, c.Start())
	t.Cleanup(func() {
		if c.ProcessState == nil {
			_ = c.Process.Kill()
			_ = c.Wait()
		}
		if t.Failed() {
			t.Log(log.String())
		}
	})
	require.Eventually(t, func() bool {
		r, err := http.Get(url + "/seats/none")
		if err != nil {
			return false
		}
		defer r.Body.Close()
		return r.StatusCode == http.StatusNotFound
	}, time.Minute, 10*time.Millisecond)
	return c
}

func request(t *testing.T, method, url, key, body string) (int, string) {
	r, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	require.NoError(t, err)
	r.Header.Set("Idempotency-Key", key)
	answer, err := http.DefaultClient.Do(r)
	require.NoError(t, err)
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	require.NoError(t, err)
	return answer.StatusCode, strings.TrimSpace(string(text))
}

// docs/tutorial.md also runs the service with several instances and on PostgreSQL, and its commands are tested.
func TestSeats(t *testing.T) {
	var programs testrun.Programs
	defer programs.Remove()
	file, err := programs.Path("./examples/seats", testrun.ProgramFlags()...)
	require.NoError(t, err)
	port := dbtest.FreeAddress(t)
	program := []string{file, "dev", "--dir", t.TempDir(), "--listen", port}
	url := "http://" + port
	killed := start(t, program, url)
	for _, c := range []struct {
		key, body string
		status    int
		answer    string
	}{
		{"a", `{"Seat":"A1","Customer":17}`, 200, `{"partition":0,"id":0}`},
		{"b", `{"Seat":"A1","Customer":18}`, 409, `{"error":"seats \"A1\" exists already"}`},
		{"c", `{"Seat":"A1"}`, 400, `{"error":"want a seat and a customer"}`},
		{"d", `{"Seat":"A1","Costumer":18}`, 400, `{"error":"the body is not the JSON that is expected here: json: unknown field \"Costumer\""}`},
	} {
		status, answer := request(t, "POST", url+"/bookings", c.key, c.body)
		require.Equal(t, c.answer, answer)
		require.Equal(t, c.status, status)
	}
	require.NoError(t, killed.Process.Kill())
	require.Error(t, killed.Wait())

	stopped := start(t, program, url)
	_, answer := request(t, "POST", url+"/bookings", "a", `{"Seat":"A1","Customer":17}`)
	require.JSONEq(t, `{"partition":0,"id":0,"already_done":true}`, answer)
	_, answer = request(t, "GET", url+"/seats/A1", "", "")
	require.JSONEq(t, `{"Seat":"A1","Customer":17}`, answer)
	require.NoError(t, stopped.Process.Signal(syscall.SIGTERM))
	require.NoError(t, stopped.Wait())
}

// The README promises a whole service in 40 lines.
func TestFortyLines(t *testing.T) {
	source, err := os.ReadFile("main.go")
	require.NoError(t, err)
	require.LessOrEqual(t, strings.Count(string(source), "\n"), 40)
}
