package viewread

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/ops/viewread/infer"
	"github.com/waltz-log/waltz/internal/ops/viewread/keyset"
)

func TestTypesOutlastARename(t *testing.T) {
	old := capture.TableName{Name: "orders"}
	renamed := capture.TableName{Schema: "public", Name: "sales"}
	c := &capture.Catalog{
		Tables: []capture.Table{{TableName: renamed, Columns: []capture.Column{{Name: "settled", Type: capture.Type{Name: "bool"}}}}},
		Names:  capture.Names{"digest": {{Written: old, Last: renamed, Columns: []capture.BoundColumn{{Written: "paid", Last: "settled"}}}}},
	}
	require.Equal(t, []infer.Column{{Name: "paid", Origin: keyset.OriginOf("bool")}}, capturedColumns(c, old))
}
