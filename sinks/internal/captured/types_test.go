package captured

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/capture"
)

func TestLabelsAreAddedAgainAfterAFailover(t *testing.T) {
	m := capture.Manifest{ID: 5}
	m.Tables = []capture.Table{{ID: 1, Columns: []capture.Column{{Number: 1, Type: capture.Type{Labels: []string{"a"}}}}}}
	v := version{catalog: new(m)}
	v.Record = m.ID
	v.Mirrors = []mirror{{Table: 1, Columns: []column{{Number: 1}}}}
	require.Len(t, v.relabeled(&m), 1)
	m.ID++
	require.Empty(t, v.relabeled(&m))
}
