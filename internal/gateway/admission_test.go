package gateway_test

import (
	"context"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/gateway"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

func TestASlowLogGetsNoBacklogOfCallersWhoHaveLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := waltztest.New(t, 1)
		_, client := dialMovable(t, log)
		handler := gateway.New(client, gateway.Options{})
		post := func() {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			r := httptest.NewRequestWithContext(ctx, "POST", "/v1/partitions/0/append", strings.NewReader(`{"header":1,"data":{}}`))
			r.Header.Set("Content-Type", "application/json")
			handler.ServeHTTP(httptest.NewRecorder(), r)
		}

		var all sync.WaitGroup
		for n := range 1000 {
			if n == 20 {
				log.Delay(2 * time.Second)
			}
			all.Go(post)
			time.Sleep(30 * time.Millisecond)
		}
		all.Wait()
		time.Sleep(10 * time.Second)

		// For ten seconds, the log looks like one that has only become slower. Then nobody has had an answer.
		require.Less(t, len(log.All(0)), 500)
	})
}
