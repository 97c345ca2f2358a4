// Package webdriver drives a headless Chromium, for the tests of pages. It needs chromium and
// chromedriver in PATH, which make check PART=browser installs.
package webdriver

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
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/lab/process"
	"github.com/waltz-log/waltz/internal/test/dbtest"
)

// Object is a JSON object.
type Object = map[string]any

// patience is the longest wait for something that must happen.
const patience = 2 * time.Minute

// Keys, as WebDriver writes them.
const (
	Enter  = "\uE007"
	Escape = "\uE00C"
)

// Browser is a headless Chromium, driven by WebDriver.
type Browser struct {
	testing.TB
	session string   // its URL
	Base    string   // the URL to which Open adds a path
	Expect  []string // errors of the page that have one of these texts are no failure
}

// Start starts Chromium, with further flags. The test fails if a page logs an error, such as a
// violation of its policy.
func Start(t testing.TB, base string, flags ...string) *Browser {
	chromium, err := exec.LookPath("chromium")
	require.NoError(t, err, "make check PART=browser installs it")
	dir, port := t.TempDir(), dbtest.FreePort(t)
	driver, err := process.Start(exec.Command("chromedriver", fmt.Sprint("--port=", port)), process.Options{Log: filepath.Join(dir, "log"), Orphan: syscall.SIGKILL})
	require.NoError(t, err)
	t.Cleanup(func() { driver.Kill() })
	b := &Browser{TB: t, session: "http://" + process.Address(port), Base: base}
	require.Eventually(t, func() bool { return b.try("GET", "/status", nil, nil) == nil }, patience, 20*time.Millisecond)
	args := []string{
		"--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking", "--disable-component-update",
		"--disable-sync", "--hide-scrollbars", "--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
	}
	args = append(args, flags...)
	if os.Geteuid() == 0 {
		args = append(args, "--no-sandbox") // it does not start as root otherwise
	}
	var made struct{ SessionID string }
	b.Call("/session", Object{"capabilities": Object{"alwaysMatch": Object{
		"goog:chromeOptions": Object{"binary": chromium, "args": args}, "goog:loggingPrefs": Object{"browser": "WARNING"},
	}}}, &made)
	b.session += "/session/" + made.SessionID
	t.Cleanup(func() {
		defer func() { assert.NoError(t, b.try("DELETE", "", nil, nil)) }()
		b.CheckErrors()
	})
	b.Emulate(1280, "light")
	return b
}

func (b *Browser) try(method, path string, request, answer any) error {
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

// Call posts a command of WebDriver to the session, and decodes its value into answer.
func (b *Browser) Call(path string, request, answer any) {
	b.Helper()
	require.NoError(b, b.try("POST", path, request, answer))
}

// DevTools runs a command of Chromium's DevTools protocol.
func (b *Browser) DevTools(command string, params Object, answer any) {
	b.Call("/goog/cdp/execute", Object{"cmd": command, "params": params}, answer)
}

// Emulate sets the width of the window, and the color scheme: light or dark.
func (b *Browser) Emulate(width int, scheme string) {
	b.DevTools("Emulation.setDeviceMetricsOverride", Object{"width": width, "height": 800, "deviceScaleFactor": 1, "mobile": false}, nil)
	b.DevTools("Emulation.setEmulatedMedia", Object{"features": []Object{{"name": "prefers-color-scheme", "value": scheme}}}, nil)
}

// CheckErrors fails the test if the page has logged an error that is not expected.
func (b *Browser) CheckErrors() {
	b.Helper()
	var entries []struct{ Message string }
	b.Call("/se/log", Object{"type": "browser"}, &entries)
	for _, e := range entries {
		if !slices.ContainsFunc(b.Expect, func(text string) bool { return strings.Contains(e.Message, text) }) {
			b.Errorf("the page has logged: %s", e.Message)
		}
	}
}

// Open loads a page.
func (b *Browser) Open(path string) { b.Call("/url", Object{"url": b.Base + path}, nil) }

// Eval returns the value of an expression in JavaScript. It finds its arguments in a.
func Eval[T any](b *Browser, expression string, args ...any) (value T) {
	b.Helper()
	b.Call("/execute/sync", Object{"script": "const a = arguments; return " + expression, "args": append([]any{}, args...)}, &value)
	return value
}

// Until waits until an expression is true.
func (b *Browser) Until(expression string, args ...any) {
	b.Helper()
	err := process.Until(b.deadline(), nil, func(context.Context) error {
		if !Eval[bool](b, "!!("+expression+")", args...) {
			return fmt.Errorf("%s with %q", expression, args)
		}
		return nil
	})
	if err != nil {
		b.Fatalf("%v\nthe page is %s", err, Eval[string](b, `location.href + "\n" + document.body.innerText`))
	}
}

func (b *Browser) deadline() context.Context {
	ctx, cancel := context.WithTimeout(b.Context(), patience)
	b.Cleanup(cancel)
	return ctx
}

const withText = `[...document.querySelectorAll(a[0])].find((e) => e.checkVisibility() && e.textContent.includes(a[1]))`

// See waits until an element that is shown has a text.
func (b *Browser) See(selector, text string) {
	b.Helper()
	b.Until(withText, selector, text)
}

// SeeNo waits until no such element is shown.
func (b *Browser) SeeNo(selector string) {
	b.Helper()
	b.Until("!"+withText, selector, "")
}

// Text returns all text of the element that has a text.
func (b *Browser) Text(selector, text string) string {
	b.Helper()
	b.See(selector, text)
	return Eval[string](b, withText+".textContent", selector, text)
}

// Click clicks an element with the mouse.
func (b *Browser) Click(selector, text string) {
	b.Helper()
	b.See(selector, text)
	Eval[any](b, withText+`.scrollIntoView({block: "center"})`, selector, text)
	for _, id := range Eval[map[string]string](b, withText, selector, text) {
		b.Call("/element/"+id+"/click", Object{}, nil)
	}
}

// Press presses keys, one after the other.
func (b *Browser) Press(keys string) {
	var actions []Object
	for _, key := range keys {
		actions = append(actions, Object{"type": "keyDown", "value": string(key)}, Object{"type": "keyUp", "value": string(key)})
	}
	b.Call("/actions", Object{"actions": []Object{{"type": "key", "id": "keyboard", "actions": actions}}}, nil)
}

// Fill replaces the text of a field, and presses Enter.
func (b *Browser) Fill(name, text string) {
	b.Helper()
	field := "input[name=" + name + "]"
	b.Click(field, "")
	Eval[any](b, "document.querySelector(a[0]).select()", field)
	b.Press("\uE003" + text + Enter)
}

// Look checks that the page fits a narrow and a wide window, and that no markup of the data has become an
// element. If WALTZ_TEST_AXE names axe-core, it runs that.
// If WALTZ_TEST_SCREENSHOTS names a folder, it saves pictures there.
func (b *Browser) Look(name string) {
	b.Helper()
	require.False(b, Eval[bool](b, `document.title === "run" || !!document.querySelector("main img, main script")`), name)
	dir := os.Getenv("WALTZ_TEST_SCREENSHOTS")
	for _, width := range []int{390, 1280} {
		b.Emulate(width, "light")
		require.LessOrEqual(b, Eval[int](b, "document.documentElement.scrollWidth"), width, name)
		if dir == "" {
			continue
		}
		for _, scheme := range []string{"dark", "light"} {
			b.Emulate(width, scheme)
			var picture struct{ Data []byte }
			clip := Object{"x": 0, "y": 0, "width": width, "height": max(800, min(Eval[int](b, "(scrollTo(0, 0), document.body.scrollHeight)"), 2000)), "scale": 1}
			b.DevTools("Page.captureScreenshot", Object{"clip": clip, "captureBeyondViewport": true}, &picture)
			require.NoError(b, os.WriteFile(filepath.Join(dir, fmt.Sprintf("%s-%d-%s.png", name, width, scheme)), picture.Data, 0o644))
		}
	}
	b.checkAccessibility(name, dir != "")
	b.CheckErrors()
}
