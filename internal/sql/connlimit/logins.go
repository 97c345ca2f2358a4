package connlimit

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/text/textfile"
)

// PasswordParameter is the parameter of an address that names a file with the password.
const PasswordParameter = "password_file"

const (
	passwordBytesMax = 64 << 10

	// The pauses after refused logins. Providers ban an address that has too many.
	loginPauseMin = time.Second
	loginPauseMax = 6 * time.Second
)

// ErrRefused means that a login has failed after others had succeeded, as while a password is rotated. It may pass.
var ErrRefused = errors.New("logins no longer succeed")

// Refusals lists the logins of this process that keep failing, for its heartbeats.
var Refusals retry.Board

// ReadPassword reads the file of [PasswordParameter].
func ReadPassword(file string) (string, error) {
	f, err := os.Open(file)
	if err != nil {
		return "", fmt.Errorf("parameter %s: %s", PasswordParameter, err.Error()) // wrapped, it would count as an error of the network
	}
	defer f.Close()

	data, err := io.ReadAll(io.LimitReader(f, passwordBytesMax))
	text := textfile.Decode(data)
	if line, err := textfile.Check(text); err != nil {
		return "", fmt.Errorf("parameter %s: %s:%d: %w", PasswordParameter, file, line, err)
	}
	password := strings.Trim(string(text), "\r\n")
	if err != nil || len(data) == passwordBytesMax || password == "" || strings.ContainsAny(password, "\r\n") {
		return "", fmt.Errorf("parameter %s: %s must be a readable file below 64 KiB, with the password as its only line", PasswordParameter, file)
	}
	return password, nil
}

// Logins spaces out the logins to one address after a refusal. Its methods may be called concurrently.
type Logins struct {
	mu       sync.Mutex
	job      retry.Job
	worked   bool
	password string    // of the last attempt
	tried    time.Time // when that began
	refusal  error
	pause    time.Duration
}

// NewLogins returns the logins to an address without a password. The caller closes them.
func NewLogins(address string) *Logins {
	return &Logins{job: retry.Job{Name: "log in to " + address, Pauses: retry.Backoff{Min: loginPauseMin, Max: loginPauseMax}}}
}

// Begin returns the last refusal if it is too early for another login. A new password is tried sooner.
func (l *Logins) Begin(password string) error {
	l.mu.Lock()
	defer l.mu.Unlock()

	pause := l.pause
	if password != l.password {
		pause = loginPauseMin
	}
	if l.refusal != nil && time.Since(l.tried) < pause {
		return l.refusal
	}

	l.password = password
	l.tried = time.Now()
	return nil
}

// Failing reports whether the last login was refused.
func (l *Logins) Failing() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.refusal != nil
}

// Succeeded records a login.
func (l *Logins) Succeeded() {
	l.mu.Lock()
	defer l.mu.Unlock()

	l.worked = true
	l.refusal = nil
	l.job.Reset()
}

// Refused records a login that was refused, or had no password. It returns the error for the caller. logger may be nil.
func (l *Logins) Refused(err error, logger *slog.Logger) error {
	l.mu.Lock()
	defer l.mu.Unlock()

	if errors.Is(err, l.refusal) || errors.Is(err, ErrRefused) { // it comes from Begin
		return err
	}
	l.refusal = err
	if l.worked {
		l.refusal = fmt.Errorf("%w: %w", ErrRefused, err)
	}

	l.job.Logger = logger
	l.pause = l.job.Failed(retry.WithBoard(context.Background(), &Refusals), err)
	return l.refusal
}

// Close removes the logins from [Refusals].
func (l *Logins) Close() { l.Succeeded() }
