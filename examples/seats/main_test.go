package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// build builds the program with some texts of main.go replaced.
func build(t *testing.T, replaced ...string) string {
	t.Helper()
	source, err := os.ReadFile("main.go")
	require.NoError(t, err)
	for i := 0; i < len(replaced); i += 2 {
		require.Contains(t, string(source), replaced[i])
	}
	dir := t.TempDir()
	changed, program := filepath.Join(dir, "main.go"), filepath.Join(dir, "seats")
	require.NoError(t, os.WriteFile(changed, []byte(strings.NewReplacer(replaced...).Replace(string(source))), 0o600))
	original, err := filepath.Abs("main.go")
	require.NoError(t, err)
	overlay, err := json.Marshal(map[string]map[string]string{"Replace": {original: changed}})
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "overlay.json"), overlay, 0o600))
	args := slices.Concat([]string{"build", "-buildvcs=false", "-overlay", filepath.Join(dir, "overlay.json"), "-o", program}, testrun.ProgramFlags(), []string{"."})
	out, err := exec.CommandContext(t.Context(), "go", args...).CombinedOutput()
	require.NoError(t, err, "%s", out)
	return program
}

// start starts the program, and returns when it serves.
func start(t *testing.T, program, url string) *exec.Cmd {
	t.Helper()
	c := exec.CommandContext(t.Context(), program)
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

// The service as it is, but with files and a port of the test. docs/tutorial.md also runs it with several
// instances and on PostgreSQL, and its commands are tested.
func TestSeats(t *testing.T) {
	dir, port := t.TempDir(), fmt.Sprint("127.0.0.1:", dbtest.FreePort(t))
	program := build(t, "/var/tmp", dir, "127.0.0.1:8080", port)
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

// The README promises a whole service on one screen.
func TestFiftyLines(t *testing.T) {
	source, err := os.ReadFile("main.go")
	require.NoError(t, err)
	require.LessOrEqual(t, strings.Count(string(source), "\n"), 50)
}
