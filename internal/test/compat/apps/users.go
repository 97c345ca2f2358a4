package main

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/waltz-log/waltz/app"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/service/personal"
)

// user is an event, and a row. The row stays after an erasure, so only the lost key hides the address.
type user struct {
	ID    string `waltz:"key"`
	Email personal.Text
	Login personal.Token
	Gone  bool
}

type left struct{ ID string }

var (
	users   = service.NewTable[string, user]("users")
	byLogin = service.NewUnique(users, "login", func(_ string, u user) (personal.Token, bool) { return u.Login, true })
)

// runUsers serves a program on app.Main with personal data.
func runUsers(context.Context) error {
	app.Main(service.Options{Name: "users", RequestMax: time.Minute}, userRoutes,
		service.Apply("registered", func(w *service.Writes, u user) { users.Insert(w, u.ID, u) }, users),
		service.Apply("left", func(w *service.Writes, l left) { users.Update(w, l.ID, func(u *user) { u.Gone = true }) }, users),
		personal.Keys(personal.ErasedBy(func(l left) string { return l.ID })))
	return nil
}

func userRoutes(s *service.Service, mux *http.ServeMux) {
	showID := func(_ *http.Request, u user) (any, error) { return map[string]string{"user": u.ID}, nil }
	find := func(r *http.Request, _ struct{}) (any, error) {
		vault := personal.Of(s)
		u, err := byLogin.Get(r.Context(), s, vault.Token("email", r.PathValue("email")))
		if err != nil {
			return nil, err
		}

		email, err := vault.Open(r.Context(), u.Row.Email)
		if errors.Is(err, personal.ErrErased) {
			err = service.Refuse(http.StatusGone, errors.New("the user has left"))
		}
		return email, err
	}

	mux.Handle("POST /users", service.Route(s, http.StatusCreated, register, showID))
	mux.Handle("POST /erasures", service.Route(s, http.StatusNoContent, erase, nil))
	mux.Handle("GET /users/{email}", service.Reply(s, http.StatusOK, find))
}

func register(d *service.Decision, r struct{ ID, Email string }) (user, error) {
	return user{ID: r.ID, Email: personal.Seal(d, r.ID, r.Email), Login: personal.Of(d).Token("email", r.Email)}, nil
}

func erase(_ *service.Decision, l left) (left, error) { return l, nil }
