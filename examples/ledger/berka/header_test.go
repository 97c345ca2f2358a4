package berka

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/text/encoding/unicode"
)

func TestReadWhatSpreadsheetsSave(t *testing.T) {
	want := []Row{
		{TransID: 1, Account: 2, Date: "1993-01-03", Type: Income, AmountMinor: 100},
		{TransID: 3, Account: 4, Date: "1993-01-04", Type: Expense, AmountMinor: 50},
	}
	const body = "\n1;2;930103;PRIJEM;;1.00;1.00;;;\n3;4;930104;VYDAJ;;0.5;0.5;;;\n"
	wide, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(header + body)
	require.NoError(t, err)
	for name, content := range map[string]string{
		"UTF-16":                     wide,
		"lines of a Mac":             strings.ReplaceAll(header+body, "\n", "\r"),
		"titles":                     "The \"big\" bank, 1993\nExported;today;;;;;;;;\n\n" + header + body,
		"empty rows":                 ";;;\n" + header + strings.ReplaceAll(body, "\n", "\n  \n;;;;;;;;;\n\"\";\"\"\n"),
		"letter case":                strings.ToUpper(header) + body,
		"names as words":             strings.ReplaceAll(header, "_id", " ID") + body,
		"whole numbers with a point": header + strings.ReplaceAll(body, "1;2;930103", "1.0;2.0;930103.0"),
		"spaces":                     strings.ReplaceAll(header+body, ";", "; "),
		"a separator at ends":        strings.ReplaceAll(header+body, "\n", ";\n"),
		"decimal commas":             header + strings.ReplaceAll(body, ".", ","),
		"other columns":              "note,amount,type,date,account_id,trans_id\nx,1.00,PRIJEM,930103,2,1\n,0.5,VYDAJ,930104,4,3",
	} {
		t.Run(name, func(t *testing.T) {
			rows, bad, err := Read(strings.NewReader(content))
			require.NoError(t, err)
			require.Empty(t, bad)
			for i := range rows {
				rows[i].Line = 0
			}
			require.Equal(t, want, rows)
		})
	}
}

func TestReadNamesWhatIsWrongWithTheColumns(t *testing.T) {
	for content, want := range map[string]string{
		"Title\ntrans_id;account_id;date;type\n":                   "line 2: the header has no column amount",
		"trans_id;account_id;date;type;amount;Amount\n":            "line 1: the header has two columns amount",
		"1;2;930103;PRIJEM;;1.00;1.00;;;\n" + header + "\n":        "line 1: not the header",
		"amount;trans_id;account_id;date;type\n1,234;1;2;930103;x": "",
	} {
		_, bad, err := Read(strings.NewReader(strings.Replace(content, ";x", ";VYDAJ", 1)))
		if want != "" {
			require.ErrorContains(t, err, want)
			continue
		}
		require.Len(t, bad, 1)
		require.ErrorContains(t, bad[0], `line 2, column 1: amount "1,234"`)
	}
}
