package app

import (
	"context"
	"io"
	"net/http"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestSIGTERMFailsReadinessAndKeepsServing(t *testing.T) {
	t.Parallel()
	in := launch(t, "--dir", t.TempDir(), "--stop-delay", "1h").ready()

	require.NoError(t, in.Signal(syscall.SIGTERM))

	awaitAnswer(t, in.url+"/readyz", "^503")
	in.note(1, "late")
	answer, err := http.Get(in.url + "/calls")
	require.NoError(t, err)
	defer answer.Body.Close()
	require.True(t, answer.Close, "a proxy must not reuse the connection")

	require.NoError(t, in.Stop(t.Context(), syscall.SIGTERM))
	require.False(t, in.State().Exited(), "a second signal ends the process")
}

func TestCtrlCAndDevStopAtOnceAndEndStreams(t *testing.T) {
	t.Parallel()
	for signal, command := range map[syscall.Signal][]string{syscall.SIGINT: nil, syscall.SIGTERM: {"dev"}} {
		in := launch(t, append(command, "--dir", t.TempDir(), "--stop-delay", "1h")...).ready()
		stream, err := http.Get(in.url + "/stream")
		require.NoError(t, err)

		in.stop(signal)

		text, err := io.ReadAll(stream.Body)
		require.ErrorIs(t, err, io.ErrUnexpectedEOF)
		require.Equal(t, "goodbye", string(text))
	}
}

func TestOnlySIGKILLWithoutSIGTERMCountsAgainstAnEffect(t *testing.T) {
	t.Parallel()
	args := []string{"--dir", t.TempDir(), "--stop-delay", "1h", "--lease", "200ms"}
	in := launch(t, args...).ready()
	in.note(1, "long")
	awaitAnswer(t, in.url+"/calls", "OK 1")
	replace := func() {
		in.Kill()
		in = launch(t, args...)
		awaitAnswer(t, in.url+"/calls", "OK [12]")
	}

	for range 3 {
		require.NoError(t, in.Signal(syscall.SIGTERM))
		awaitAnswer(t, in.url+"/claim", "Takeovers:-1")
		replace()
	}

	in.note(2, "beside the long one")
	awaitAnswer(t, in.url+"/calls", "OK 2")
	awaitAnswer(t, in.url+"/claim", "Takeovers:0")

	replace()
	awaitAnswer(t, in.url+"/claim", "Takeovers:1")
}

func TestStopMaxLimitsTheDelayAndHandsAnEffectOver(t *testing.T) {
	t.Parallel()
	args := []string{"--dir", t.TempDir(), "--stop-delay", "1h", "--lease", "1h", "--stop-max", "200ms"}
	in := launch(t, args...).ready()
	in.note(1, "long")
	awaitAnswer(t, in.url+"/calls", "OK 1")

	in.stop(syscall.SIGTERM)

	awaitAnswer(t, launch(t, args...).url+"/calls", "OK 1")
}

func TestStopMaxEndsAProcessWhoseDecisionNeverReturns(t *testing.T) {
	t.Parallel()
	in := launch(t, "--dir", t.TempDir(), "--stop-max", "10ms").ready()
	_, err := http.Get(in.url + "/stuck")
	require.NoError(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()

	require.NoError(t, in.Stop(ctx, syscall.SIGTERM))

	require.Equal(t, 1, in.State().ExitCode())
}
