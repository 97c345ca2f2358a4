package service_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
)

// The instance does not learn of the fence before it appends, so only the log can refuse the outcome.
func TestAnOutcomeIsFencedOnAnInstanceThatHasNotSeenTheFence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := onSQLite(t, 1)
		called := make(chan struct{})
		release := make(chan struct{})
		old := s.start(onFunded, service.Effect("record", func(context.Context, string, funded) (any, error) {
			close(called)
			<-release
			return nil, nil
		}))
		old.put(funded{"a", 1})
		<-called
		s.log.SuspendFeed()
		s.rollBack(fence.Terms{Number: 1, Version: 2})
		close(release)
		time.Sleep(time.Second)
		all := s.log.All(0)
		s.log.ResumeFeed()
		require.Equal(t, fence.Header, all[len(all)-1].Header)
	})
}
