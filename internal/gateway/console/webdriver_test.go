//go:build browser

package console

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/process"
	"github.com/waltz-log/waltz/internal/test/dbtest"
)

type object = map[string]any

// Keys, as WebDriver writes them.
const enter, escape = "\uE007", "\uE00C"

// browser is a headless Chromium, driven by WebDriver.
type browser struct {
	testing.TB
	session string   // its URL
	base    string   // the URL of the gateway
	expect  []string // errors of the page that have one of these texts are no failure
}

// newBrowser starts Chromium. The test fails if a page logs an error, such as a violation of its policy.
func newBrowser(t testing.TB, base string) *browser {
	chromium, err := exec.LookPath("chromium")
	require.NoError(t, err, "scripts/check.sh browser installs it")
	dir, port := t.TempDir(), dbtest.FreePort(t)
	driver, err := process.Start(exec.Command("chromedriver", fmt.Sprint("--port=", port)), process.Options{Log: filepath.Join(dir, "log"), Orphan: syscall.SIGKILL})
	require.NoError(t, err)
	t.Cleanup(func() { driver.Kill() })
	b := &browser{TB: t, session: "http://" + process.Address(port), base: base}
	require.Eventually(t, func() bool { return b.try("GET", "/status", nil, nil) == nil }, patience, often)
	args := []string{
		"--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking", "--disable-component-update",
		"--disable-sync", "--hide-scrollbars", "--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
	}
	if os.Geteuid() == 0 {
		args = append(args, "--no-sandbox") // it does not start as root otherwise
	}
	var made struct{ SessionID string }
	b.call("/session", object{"capabilities": object{"alwaysMatch": object{
		"goog:chromeOptions": object{"binary": chromium, "args": args}, "goog:loggingPrefs": object{"browser": "WARNING"},
	}}}, &made)
	b.session += "/session/" + made.SessionID
	t.Cleanup(func() {
		defer func() { assert.NoError(t, b.try("DELETE", "", nil, nil)) }()
		b.checkErrors()
	})
	b.emulate(1280, "light")
	return b
}

func (b *browser) try(method, path string, request, answer any) error {
	var body []byte
	if request != nil {
		body, _ = json.Marshal(request)
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience) // it is also called when the test has ended
	defer cancel()
	r, _ := http.NewRequestWithContext(ctx, method, b.session+path, bytes.NewReader(body))
	w, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	defer w.Body.Close()
	var wrapped struct{ Value json.RawMessage }
	if err := json.NewDecoder(w.Body).Decode(&wrapped); err != nil || w.StatusCode != http.StatusOK {
		return fmt.Errorf("%s %s: %s: %.400s", path, body, w.Status, wrapped.Value)
	}
	if answer == nil {
		return nil
	}
	return json.Unmarshal(wrapped.Value, answer)
}

func (b *browser) call(path string, request, answer any) {
	b.Helper()
	require.NoError(b, b.try("POST", path, request, answer))
}

func (b *browser) devTools(command string, params object, answer any) {
	b.call("/goog/cdp/execute", object{"cmd": command, "params": params}, answer)
}

func (b *browser) emulate(width int, scheme string) {
	b.devTools("Emulation.setDeviceMetricsOverride", object{"width": width, "height": 800, "deviceScaleFactor": 1, "mobile": false}, nil)
	b.devTools("Emulation.setEmulatedMedia", object{"features": []object{{"name": "prefers-color-scheme", "value": scheme}}}, nil)
}

func (b *browser) checkErrors() {
	b.Helper()
	var entries []struct{ Message string }
	b.call("/se/log", object{"type": "browser"}, &entries)
	for _, e := range entries {
		if !slices.ContainsFunc(b.expect, func(text string) bool { return strings.Contains(e.Message, text) }) {
			b.Errorf("the page has logged: %s", e.Message)
		}
	}
}

func (b *browser) open(path string) { b.call("/url", object{"url": b.base + path}, nil) }

// eval returns the value of an expression in JavaScript. It finds its arguments in a.
func eval[T any](b *browser, expression string, args ...any) (value T) {
	b.Helper()
	b.call("/execute/sync", object{"script": "const a = arguments; return " + expression, "args": append([]any{}, args...)}, &value)
	return value
}

// until waits until an expression is true.
func (b *browser) until(expression string, args ...any) {
	b.Helper()
	err := process.Until(b.deadline(), nil, func(context.Context) error {
		if !eval[bool](b, "!!("+expression+")", args...) {
			return fmt.Errorf("%s with %q", expression, args)
		}
		return nil
	})
	if err != nil {
		b.Fatalf("%v\nthe page is %s", err, eval[string](b, `location.href + "\n" + document.body.innerText`))
	}
}

func (b *browser) deadline() context.Context {
	ctx, cancel := context.WithTimeout(b.Context(), patience)
	b.Cleanup(cancel)
	return ctx
}

const withText = `[...document.querySelectorAll(a[0])].find((e) => e.checkVisibility() && e.textContent.includes(a[1]))`

// see waits until an element that is shown has a text.
func (b *browser) see(selector, text string) {
	b.Helper()
	b.until(withText, selector, text)
}

func (b *browser) seeNo(selector string) {
	b.Helper()
	b.until("!"+withText, selector, "")
}

// text returns all text of the element that has a text.
func (b *browser) text(selector, text string) string {
	b.Helper()
	b.see(selector, text)
	return eval[string](b, withText+".textContent", selector, text)
}

// click clicks an element with the mouse.
func (b *browser) click(selector, text string) {
	b.Helper()
	b.see(selector, text)
	eval[any](b, withText+`.scrollIntoView({block: "center"})`, selector, text)
	for _, id := range eval[map[string]string](b, withText, selector, text) {
		b.call("/element/"+id+"/click", object{}, nil)
	}
}

// press presses keys, one after the other.
func (b *browser) press(keys string) {
	var actions []object
	for _, key := range keys {
		actions = append(actions, object{"type": "keyDown", "value": string(key)}, object{"type": "keyUp", "value": string(key)})
	}
	b.call("/actions", object{"actions": []object{{"type": "key", "id": "keyboard", "actions": actions}}}, nil)
}

// fill replaces the text of a field, and presses Enter.
func (b *browser) fill(name, text string) {
	b.Helper()
	field := "input[name=" + name + "]"
	b.click(field, "")
	eval[any](b, "document.querySelector(a[0]).select()", field)
	b.press("\uE003" + text + enter)
}

// look checks that the page fits a narrow and a wide window, and that no markup of the data has become an
// element. If WALTZ_TEST_SCREENSHOTS names a folder, it saves pictures there.
func (b *browser) look(name string) {
	b.Helper()
	require.False(b, eval[bool](b, `document.title === "run" || !!document.querySelector("main img, main script")`), name)
	dir := os.Getenv("WALTZ_TEST_SCREENSHOTS")
	for _, width := range []int{390, 1280} {
		b.emulate(width, "light")
		require.LessOrEqual(b, eval[int](b, "document.documentElement.scrollWidth"), width, name)
		if dir == "" {
			continue
		}
		for _, scheme := range []string{"dark", "light"} {
			b.emulate(width, scheme)
			var picture struct{ Data []byte }
			clip := object{"x": 0, "y": 0, "width": width, "height": max(800, min(eval[int](b, "(scrollTo(0, 0), document.body.scrollHeight)"), 2000)), "scale": 1}
			b.devTools("Page.captureScreenshot", object{"clip": clip, "captureBeyondViewport": true}, &picture)
			require.NoError(b, os.WriteFile(filepath.Join(dir, fmt.Sprintf("%s-%d-%s.png", name, width, scheme)), picture.Data, 0o644))
		}
	}
	b.checkErrors()
}
