package main

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

func TestTransactionsWithTheOldHeadersAreStillApplied(t *testing.T) {
	log := waltztest.New(t, 1)
	log.Append(0, waltz.Transaction{Header: 1, Data: []byte(`{"item":17,"quantity":10}`)})
	log.Append(0, waltz.Transaction{Header: 2, Data: []byte(`{"item":17,"quantity":3,"customer":"c17"}`)})
	s := start(t, log, newDatabase(t), applier.Options{}, handlers()...)

	status, answer := send(t, routes(s.Stock, s.view), "GET", "/items/17?at_least=1", "", "")

	require.Equal(t, http.StatusOK, status)
	require.EqualValues(t, 7, answer["quantity"])
}
