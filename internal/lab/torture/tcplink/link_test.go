package tcplink

import (
	"io"
	"net"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// echo returns a link to a server that sends everything back.
func echo(t *testing.T) *Link {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				_, _ = io.Copy(c, c)
				_ = c.Close()
			}()
		}
	}()
	k, err := Listen("127.0.0.1:0", l.Addr().String())
	require.NoError(t, err)
	t.Cleanup(func() {
		require.NoError(t, k.Close())
		require.NoError(t, l.Close())
	})
	return k
}

func dial(t *testing.T, l *Link) net.Conn {
	c, err := net.Dial("tcp", l.Address())
	require.NoError(t, err)
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// answer sends text, and returns what comes back until wait has passed.
func answer(t *testing.T, c net.Conn, text string, wait time.Duration) (string, error) {
	t.Helper()
	require.NoError(t, c.SetDeadline(time.Now().Add(wait)))
	if _, err := c.Write([]byte(text)); err != nil {
		return "", err
	}
	b := make([]byte, len(text))
	n, err := io.ReadFull(c, b)
	return string(b[:n]), err
}

func TestHalfOpen(t *testing.T) {
	for _, trouble := range []Trouble{{Mute: true}, {Deaf: true}} {
		l := echo(t)
		c := dial(t, l)
		got, err := answer(t, c, "one", time.Minute)
		require.NoError(t, err)
		require.Equal(t, "one", got)

		l.Set(trouble)
		got, err = answer(t, c, "two", 50*time.Millisecond)
		require.ErrorContains(t, err, "timeout", "the connection is open, but nothing comes")
		require.Empty(t, got)
		require.Positive(t, l.Harmed())

		l.Set(Trouble{})
		_, err = answer(t, c, "three", time.Minute)
		require.Error(t, err, "a connection that has lost bytes is cut")
		require.NotErrorIs(t, err, net.ErrClosed)
		got, err = answer(t, dial(t, l), "four", time.Minute)
		require.NoError(t, err)
		require.Equal(t, "four", got)
	}
}

func TestCutRefuseAndDelay(t *testing.T) {
	l := echo(t)
	c := dial(t, l)
	_, err := answer(t, c, "one", time.Minute)
	require.NoError(t, err)
	l.Set(Trouble{Refuse: true})
	require.Equal(t, 1, l.Cut())
	_, err = answer(t, c, "two", time.Minute)
	require.Error(t, err)
	_, err = answer(t, dial(t, l), "three", time.Minute)
	require.Error(t, err)

	l.Set(Trouble{Delay: 20 * time.Millisecond})
	began := time.Now()
	got, err := answer(t, dial(t, l), "four", time.Minute)
	require.NoError(t, err)
	require.Equal(t, "four", got)
	require.GreaterOrEqual(t, time.Since(began), 40*time.Millisecond, "there and back")
}

func TestHalfOfTheConnections(t *testing.T) {
	l := echo(t)
	a, b := dial(t, l), dial(t, l)
	for _, c := range []net.Conn{a, b} {
		_, err := answer(t, c, "one", time.Minute)
		require.NoError(t, err)
	}
	l.Set(Trouble{Mute: true, Half: true})
	_, err := answer(t, a, "two", time.Minute)
	require.NoError(t, err)
	_, err = answer(t, b, "two", 50*time.Millisecond)
	require.Error(t, err)
}

func TestLimitBytes(t *testing.T) {
	l := echo(t)
	l.LimitBytes(1000, 1000)
	_, err := answer(t, dial(t, l), string(make([]byte, 5000)), time.Minute)
	require.Error(t, err)
	require.Positive(t, l.Cuts())
}

// However fast the server is, a client that is cut never gets the answer.
func TestCutAtKeepsAnswersBack(t *testing.T) {
	l := echo(t)
	for range 1000 {
		for _, moment := range []Moment{InFlight, Answered} {
			cut, c := l.CutAt(moment, "commit"), dial(t, l)
			got, _ := answer(t, c, "commit", time.Minute)
			require.Empty(t, got, "moment %d", moment)
			<-cut
			require.NoError(t, c.Close())
		}
	}
}

func TestCutAtATextInPieces(t *testing.T) {
	l := echo(t)
	c := dial(t, l)
	_, err := answer(t, c, "commit", time.Minute)
	require.NoError(t, err)
	cut := l.CutAt(BeforeSent, "Commit")
	for _, piece := range []string{"co", "MM"} {
		_, err = answer(t, c, piece, time.Minute)
		require.NoError(t, err, "what was sent before the plan does not count")
	}
	_, err = answer(t, c, "it", time.Minute)
	require.Error(t, err)
	<-cut
}

func TestTroubleOfOneProcess(t *testing.T) {
	l := echo(t)
	c := dial(t, l)
	l.Set(Trouble{Mute: true, From: os.Getppid()})
	_, err := answer(t, c, "one", time.Minute)
	require.NoError(t, err)
	l.Set(Trouble{Mute: true, From: os.Getpid()})
	_, err = answer(t, c, "two", 50*time.Millisecond)
	require.ErrorContains(t, err, "timeout")
}
