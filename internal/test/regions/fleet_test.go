//go:build regions

package regions

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"strings"
	"sync"

	"github.com/waltz-log/waltz/internal/lab/process"
	"github.com/waltz-log/waltz/internal/test/dbtest"
)

// instance is a process of the ledger or of the bank.
type instance struct {
	*process.Child
	site, address string
}

// fleet is an application that has a database and a serving instance in each active site.
type fleet struct {
	*world
	command []string
	env     []string
	tables  map[string]string // the address of each site's database
	client  *http.Client
	serving sync.Map // from site to instance
}

func (w *world) newFleet(env []string, command ...string) *fleet {
	f := &fleet{world: w, command: command, env: env, tables: map[string]string{}}
	f.client = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: accounts}, Timeout: patience}
	for _, site := range activeSites {
		f.tables[site] = w.databases[site].NewDatabase(w.t)
		f.admit(f.launch(site))
	}
	return f
}

// launch starts an instance, which gets no requests yet.
func (f *fleet) launch(site string) instance {
	address := process.Address(dbtest.FreePort(f.t))
	cmd := exec.Command(f.command[0], f.command[1:]...)
	cmd.Args = append(cmd.Args, "--log", f.log, "--db", f.tables[site], "--listen", address)
	cmd.Env = append(cmd.Env, f.env...)
	return instance{f.start(site, "application-"+site, cmd), site, address}
}

// admit waits until an instance is ready, and then sends its site's requests to it.
func (f *fleet) admit(i instance) {
	await(f.t, "an instance in site "+i.site, func() error {
		if !i.Alive() {
			f.t.Fatalf("the new instance in site %s has ended: %v", i.site, i.State())
		}
		_, err := f.call(session, i, "GET /readyz", "", "")
		return err
	})
	f.serving.Store(i.site, i)
}

func (f *fleet) in(site string) instance {
	i, _ := f.serving.Load(site)
	return i.(instance)
}

// call sends a request once, and returns the answer's body. Any status but 2xx is an error.
func (f *fleet) call(ctx context.Context, i instance, route, key, body string) ([]byte, error) {
	method, path, _ := strings.Cut(route, " ")
	request, err := http.NewRequestWithContext(ctx, method, "http://"+i.address+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Content-Type", "application/json")
	if key != "" {
		request.Header.Set("Idempotency-Key", key)
	}

	response, err := f.client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()

	answer, err := io.ReadAll(response.Body)
	if response.StatusCode/100 != 2 {
		err = fmt.Errorf("%s in site %s: %s: %s", route, i.site, response.Status, answer)
	}
	return answer, err
}

// ask repeats an idempotent request until it succeeds.
func (f *fleet) ask(site, route, body string) (answer []byte) {
	await(f.t, route, func() (err error) {
		answer, err = f.call(session, f.in(site), route, "", body)
		return err
	})
	return answer
}

// views returns each site's database, with these queries for the audit.
func (f *fleet) views(transfers, balances string) (views []view) {
	for _, site := range activeSites {
		views = append(views, view{"MariaDB in site " + site, f.tables[site], transfers, balances})
	}
	return views
}
