package sinks

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/text/yamlfile"
	"github.com/waltz-log/waltz/sinks/internal/binding"
	"github.com/waltz-log/waltz/sinks/internal/expr"
	"github.com/waltz-log/waltz/sinks/internal/file"
	"github.com/waltz-log/waltz/sinks/internal/rules"
)

// Schema returns the JSON Schema of sink files. Editors use it to complete keys and to show
// mistakes.
func Schema() []byte {
	text, err := json.MarshalIndent(yamlfile.JSONSchema(file.File{}, "Waltz sink"), "", "  ")
	if err != nil {
		panic(err) // it has only maps, lists and texts
	}
	return append(text, '\n')
}

// Reference returns the reference page of sink files, in Markdown.
func Reference() string {
	var b strings.Builder
	b.WriteString(`# Sink files: all keys

This page is generated from the declaration of the file. Use it to look up a key and its default.
[The tutorial](tutorial.md) explains sinks step by step.

`)
	b.WriteString(yamlfile.Reference(file.File{}, "The file"))
	fmt.Fprintf(&b, `
## Types

Columns have the types %s. A %s after the type of a field means that it may be null or missing.
Fields can also be lists, such as %s, and records, such as %s. The %s of a string field lists the known
ones. Others are accepted, too.

## Expressions

Expressions are written in [CEL](https://cel.dev), with [the values of SQL](expressions.md). They can read %s, the data of the transaction, %s,
and the name after %s. %s has these fields: %s. An ID is unique only within its partition.

Put an expression into single quotes if it begins with a double quote, or if it has %s or %s in it.

These functions are added to those of CEL:

| function | result | example |
| --- | --- | --- |
`, schema.Scalar, "`?`", "`[text]`", "`{ id: int64 }`", "`values`", "`d`", "`tx`", "`each`", "`tx`", strings.Join(expr.Transaction.FieldNames(), ", "), "`: `", "` #`")
	for _, f := range expr.Functions() {
		fmt.Fprintf(&b, "| `%s` | %s | `%s` |\n", f.Name, f.Doc, f.Example)
	}
	b.WriteString("\n## Codes\n\n| code | meaning |\n| --- | --- |\n")
	for _, c := range codes {
		fmt.Fprintf(&b, "| %s | %s |\n", c[0], c[1])
	}
	return b.String()
}

// codes explains the codes of mistakes in a file, and of transactions that can't be applied.
var codes = [][2]string{
	{"SINK001", "the file is not YAML"},
	{"SINK002", "an unknown key or column"},
	{"SINK003", "a key is missing"},
	{"SINK004", "a value has the wrong form"},
	{"SINK005", "a name or key is there twice"},
	{"SINK006", "a variable or a file does not exist"},
	{"SINK010", "the syntax of an expression"},
	{"SINK011", "a field that the record does not have"},
	{"SINK012", "incompatible types"},
	{"SINK020", "a rule does not say which row it changes"},
	{"SINK021", "a column never gets a value"},
	{"SINK022", "a rule can never match"},
	{"SINK023", "a rule contradicts itself or another one"},
	{"SINK024", "partitions can't share such rows"},
	{"SINK025", "a sum of floating-point numbers"},
	{"SINK026", "null is an error here, or does not behave as in SQL"},
	{"SINK027", "a decimal is used as a string, or has more digits after the point than its column"},
	{"SINK030", "the name of a table belongs to somebody else"},
	{"SINK031", "a name that not every database allows"},
	{"SINK032", "the database would refuse the table"},
	{"SINK033", "the database has a limit for a column, or is not exact"},
	{"SINK040", "a table or a column that you have to create is missing"},
	{"SINK041", "a column that you have created has an incompatible type"},
	{"SINK042", "a table that you have created has other keys than the sink needs"},
	{"SINK043", "the database's user has too few or too many privileges on a table that you have created"},
	{"SINK044", "a table does not survive a crash together with its high-water mark, such as MyISAM or UNLOGGED"},
	{"SINK050", "the rules have changed, but not the version: `waltz sink rebuild --replace` builds the tables again"},
	{"SINK051", "the file has no tests"},
	{"SINK060", "a materialized view has SQL that can't be kept"},
	{"SINK061", "a materialized view can be slow, or can stop the sink"},
	{"SINK062", "the database has a plan for materialized views that this release can't follow"},
	{"SINK063", "the result of a materialized view can be wrong, or differ from that of its SELECT"},
	{binding.CodeKey, "a key that a sink can't have if its source is captured"},
	{binding.CodeSelect, "a SELECT over a captured database has wrong syntax, or a name that the source does not have"},
	{binding.CodeRefused, "a table or a column can't be captured, or the target can't store it"},
	{binding.CodeDiffers, "a SELECT would have another result in the target than on the source"},
	{"SINK090", "a materialized view differs from its SELECT, because of the database's time zone or collation"},
	{"SINK091", "MySQL or MariaDB does not know a time zone that a materialized view names"},
	{codeSpelling, "the log contradicts the name of a kind or of an optional field"},
	{rules.CodeData, "the data of a transaction does not match its schema"},
	{rules.CodeSource, "the file or its descriptors no longer describe the source, as after a new enum value or a renamed column; this stops the sink under every policy"},
	{rules.CodeEval, "an expression has failed, for example because a number is too large"},
	{rules.CodeValue, "a value does not fit its column"},
	{rules.CodeExpect, "the row does not have the expected values"},
	{rules.CodeExists, "the row exists, and the rule has insert_only"},
	{rules.CodeAbsent, "the row does not exist, and the rule needs it"},
	{rules.CodePartition, "the row belongs to another partition of the log"},
}
