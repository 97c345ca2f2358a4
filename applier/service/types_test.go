package service_test

import (
	"context"
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/waltz"
)

type protoCodec struct{}

func (protoCodec) Encode(v *wrapperspb.StringValue) ([]byte, error) { return proto.Marshal(v) }
func (protoCodec) Decode(data []byte, v **wrapperspb.StringValue) error {
	*v = new(wrapperspb.StringValue)
	return proto.Unmarshal(data, *v)
}

func TestAKindWithProtobuf(t *testing.T) {
	kind := waltz.NewKind[*wrapperspb.StringValue]("opened")
	kind.Codec = protoCodec{}
	r := onSQLite(t, 1).start(service.ApplyKind(kind, func(w *service.Writes, v *wrapperspb.StringValue) { wallets.Put(w, v.GetValue(), wallet{}) }, wallets))
	r.put(wrapperspb.String("a"))
	require.Equal(t, []string{"a|0"}, r.rows(2, allWallets))
}

// The service must know the names that encoding/json gives, or it would stop at its own transaction.
func TestOddNamesOfFields(t *testing.T) {
	type (
		audit  struct{ By string }
		base   struct{ By, At string }
		tree   struct{ Below map[string][]*tree }
		tagged struct {
			audit `json:"audit"`
			*Sale
			base
			At    int
			Euros int32 `json:"größe $"`
			Dash  int   `json:"-,"` //nolint:staticcheck // the odd name is what is tested
			Text  int64 `json:",string"`
			Tree  tree
			Raw   json.RawMessage
		}
	)
	value := tagged{audit{"a"}, &Sale{"b", 1}, base{By: "c"}, 2, 3, 4, 5, tree{map[string][]*tree{"x": {{}}}}, json.RawMessage(`{"any":1}`)}
	for _, e := range []service.Event{nothing[tagged]("k"), service.Apply("k", func(*service.Writes, tagged) {})} {
		r := onSQLite(t, 1).start(e)
		r.put(value, value)
		require.NoError(t, r.stop())
	}
}

type withDefaults funded

func (f *withDefaults) UnmarshalJSON(data []byte) error {
	*f = withDefaults{Amount: 1}
	return json.Unmarshal(data, (*funded)(f))
}

func TestAMethodForDefaultsHidesNoField(t *testing.T) {
	s := onSQLite(t, 1)
	s.after([]service.Event{onFunded}, funded{"a", 1})
	old := s.start(service.Apply("funded", func(w *service.Writes, f withDefaults) {
		wallets.Upsert(w, f.Wallet, func(r *wallet) { r.Balance += f.Amount })
	}, wallets))
	s.successor().start(onFundedWithFee).put(fundedWithFee{"a", 100, 10})
	require.ErrorIs(t, old.ends(), service.ErrOutdated)
}

func TestTypesOfElementsMustStay(t *testing.T) {
	type numbers struct{ Tags []int32 }
	type texts struct{ Tags []string }
	s := onSQLite(t, 1)
	s.after([]service.Event{service.Apply("k", func(*service.Writes, numbers) {}, service.NewTable[int, numbers]("tags"))}, numbers{[]int32{1}})
	s.refuses("its columns have changed", service.Apply("k", func(*service.Writes, numbers) {}, service.NewTable[int, texts]("tags")))
	s.refuses("is a list of text, but", service.Apply("k", func(*service.Writes, texts) {}, service.NewTable[int, numbers]("tags")))
}

// encoding/json reads Wallet as wallet.
func TestCapitalsOfFieldsMayChange(t *testing.T) {
	type small struct {
		Wallet string `json:"wallet"`
		Amount int32  `json:"amount"`
	}
	s := onSQLite(t, 1).tables(createPurses)
	old := s.start(fundedOn(purses))
	old.put(funded{"a", 1})
	s.after([]service.Event{service.On("funded", func(ctx context.Context, tx service.Tx, f small) error { return fundPurse(ctx, tx, funded(f)) },
		service.Changes(purses, func(f small) string { return f.Wallet }))}, small{"a", 2})
	require.Equal(t, []string{"3"}, old.rows(1, `SELECT balance FROM purses`))
}
