package mysql

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestANilRawMessageIsNullAsForTheDriver(t *testing.T) {
	literal, err := appendLiteral(nil, json.RawMessage(nil))
	require.NoError(t, err)
	require.Equal(t, "NULL", string(literal))
}
