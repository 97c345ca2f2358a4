package main

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/app"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/service/personal"
)

// found returns which of some texts are in any file of a folder.
func found(t *testing.T, dir string, texts ...string) map[string]bool {
	all := map[string]bool{}
	require.NoError(t, filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		data, err := os.ReadFile(path)
		for _, text := range texts {
			if bytes.Contains(data, []byte(text)) {
				all[text] = true
			}
		}
		return err
	}))
	return all
}

func TestAnErasureFreesTheAddressAndEndsTheMail(t *testing.T) {
	var sent []string
	box := service.NewSandbox(append(events, welcome(func(to string) error {
		sent = append(sent, to)
		return nil
	}))...)
	signUp := func(email string) (any, error) {
		return box.When(func(d *service.Decision) error { return register(d, SignUp{"Ann", email}) })
	}
	first, err := signUp("ann@example.com")
	require.NoError(t, err)
	_, err = signUp("ANN@example.com")
	require.ErrorIs(t, err, service.ErrDuplicate)
	require.NotContains(t, err.Error(), "token1")

	require.NoError(t, box.Given(Left{first.(User).ID}))
	_, err = signUp("ANN@example.com")
	require.NoError(t, err)
	_, err = box.Advance(0)

	require.NoError(t, err)
	require.Equal(t, []string{"ANN@example.com"}, sent)
}

func TestTheProviderForgetsAnAddressBeforeItsKeyIsDestroyed(t *testing.T) {
	var calls []string
	box := service.NewSandbox(append(events, unsubscribe(func(address string) error {
		if calls = append(calls, address); len(calls) == 1 {
			return errors.New("the provider is down")
		}
		return nil
	}))...)
	ann, err := box.When(func(d *service.Decision) error { return register(d, SignUp{"Ann", "ann@example.com"}) })
	require.NoError(t, err)

	_, err = box.When(func(d *service.Decision) error { return leave(d, Left{ann.(User).ID}) })
	require.NoError(t, err)
	_, _ = box.Advance(0) // the first call fails
	_, err = box.Advance(time.Hour)

	require.NoError(t, err)
	require.Equal(t, []string{"ann@example.com", "ann@example.com"}, calls)
	_, err = personal.Of(box).Open(t.Context(), ann.(User).Email)
	require.ErrorIs(t, err, personal.ErrErased)
}

func TestNoFileHasANameOrAnAddress(t *testing.T) {
	ann := SignUp{"Ann Example", "ann@example.com"}
	dir := t.TempDir()
	t.Setenv("WALTZ_LOG", "file://"+dir+"/log")
	t.Setenv("WALTZ_DB", "sqlite://"+dir+"/app.db")
	t.Setenv("WALTZ_KEYS_DB", "sqlite://"+dir+"/app.db")
	t.Setenv("WALTZ_KEYS_SECRET", strings.Repeat("11", 32))
	mail := make(chan string, 16)
	s, err := app.Open(t.Context(), service.Options{Name: "privacy", RequestMax: time.Minute}, append(events, welcome(func(to string) error {
		mail <- to
		return nil
	}))...)
	require.NoError(t, err)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- s.Run(ctx) }()

	_, err = s.Decide(ctx, "1", func(d *service.Decision) error { return register(d, ann) })
	require.NoError(t, err)
	profile, err := find(ctx, s, ann.Email)
	require.NoError(t, err)
	require.Equal(t, ann.Email, <-mail)
	stop()
	require.NoError(t, <-ended)

	require.Equal(t, ann.Name, profile.Name)
	require.Equal(t, map[string]bool{profile.ID: true}, found(t, dir, profile.ID, ann.Name, ann.Email))
}
