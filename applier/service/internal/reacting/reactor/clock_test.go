package reactor

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

// stalledHost has a database that stops answering as soon as the instance may decide.
type stalledHost struct{ *instance }

func (h stalledHost) Index(ctx context.Context, read func(context.Context, *reaction.Index) error) error {
	if parallel.Closed(h.partitions[0].started) {
		<-ctx.Done()
		return ctx.Err()
	}
	return h.instance.Index(ctx, read)
}

func TestWrongClockIsRecordedBeforeTheLanesRun(t *testing.T) {
	t.Parallel()
	log := waltztest.New(t, 1).Client()
	in := newInstance(t, log, nil, func(o *Options) {
		o.Host = stalledHost{o.Host.(*instance)}
		o.Now = func() time.Time { return time.Now().Add(2 * time.Hour) }
		o.Reactions[0].Delay = time.Hour
	}).start()
	id := cause(t, log)

	spans := awaitRecords(t, log, reaction.Clocked, 1)[0].Clock.Spans
	require.Equal(t, id, spans[len(spans)-1].Last)
	require.Zero(t, in.calls.Load())
}
