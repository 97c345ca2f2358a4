package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestControlCharactersAreEscapedHoweverTheTextIsCut(t *testing.T) {
	const text = "Köln €😀\tb\n\x1b[2J\r\x00\x7f\u009b\u202e\xff\x9b \xe2\x82"
	const want = "Köln €😀\tb\n" + `\u001b[2J\u000d\u0000\u007f\u009b\u202e\xff\x9b \xe2\x82`
	for size := 1; size <= len(text); size++ {
		var out bytes.Buffer
		p := &printable{raw: &out}
		for i := 0; i < len(text); i += size {
			piece := text[i:min(i+size, len(text))]
			n, err := p.Write([]byte(piece))
			require.NoError(t, err)
			require.Equal(t, len(piece), n)
		}
		require.NoError(t, p.flush())
		require.Equal(t, want, out.String(), "pieces of %d bytes", size)
	}
}

func TestEscapingKeepsTheMeaningOfJSON(t *testing.T) {
	var all strings.Builder
	for r := range rune(0x2100) {
		fmt.Fprintf(&all, `%c\%[1]c`, r)
	}
	var out bytes.Buffer
	require.NoError(t, json.NewEncoder(&printable{raw: &out}).Encode(all.String()))
	require.NotContains(t, out.String(), "\u009b")
	var back string
	require.NoError(t, json.Unmarshal(out.Bytes(), &back))
	require.Equal(t, all.String(), back)
}

func TestErrorsHaveNoControlCharacters(t *testing.T) {
	var out bytes.Buffer
	require.Equal(t, 1, report(errors.New("key \x1b]0;title\a"), &out))
	require.Equal(t, `waltz: key \u001b]0;title\u0007`+"\n", out.String())
}
