package binding

import (
	"regexp"

	"github.com/waltz-log/waltz/internal/text/yamlfile"
	"github.com/waltz-log/waltz/internal/text/yamlfile/mistake"
	"github.com/waltz-log/waltz/sinks/internal/file"
)

// captureName matches the name of a capture. It may be that of a sink.
var captureName = regexp.MustCompile(`^[a-z][a-z0-9_-]{0,47}$`)

// checkKeys reports the keys that a file can't have if its source is captured.
func checkKeys(f *file.File, l *mistake.List) {
	refuse := func(at mistake.Place, key, remedy string) {
		if at.Line > 0 {
			l.Add(at, CodeKey, "a sink that reads a captured database can't have %s: %s", key, remedy)
		}
	}
	first := func(list []yamlfile.Text) mistake.Place {
		if len(list) == 0 {
			return mistake.Place{}
		}
		return list[0].At
	}
	source := &f.Source
	if name := source.Capture; name.At.Line > 0 && !captureName.MatchString(name.Value) {
		l.Add(name.At, yamlfile.CodeType, "%q can't be the name of a capture: use up to 48 lower-case letters, digits, _ and -, beginning with a letter", name)
	}
	refuse(f.Version.At, "version", "remove it; each new copy of the tables gets the next number by itself")
	refuse(source.Start.At, "start", "remove it; the sink begins with a copy of the tables")
	refuse(first(source.Partitions), "partitions", "remove it; a capture uses only partition 0")
	refuse(first(source.Ignore), "ignore", "remove it; no decision can depend on captured rows")
	const described = "remove it; the source's catalog describes the data"
	refuse(first(source.Headers), "headers", described)
	refuse(source.Record.At, "record", described)
	if len(source.Kinds) > 0 {
		refuse(source.Kinds[0].At, "kinds", described)
	}
	if source.Protobuf != nil {
		refuse(source.Protobuf.Message.At, "protobuf", described)
	}
	if source.Changes != nil {
		refuse(source.Changes.At, "changes", described)
	}
	if len(f.Views) > 0 {
		refuse(f.Views[0].At, "views", "write SELECTs under derived; the tables that they read are mirrored by themselves")
	}
	if len(f.Tests) > 0 {
		refuse(f.Tests[0].Name.At, "tests", "remove them; waltz sink verify compares the views with the source")
	}
	if tables := f.Target.Tables; tables.Value == "external" {
		refuse(tables.At, "tables: external", "remove it, and let the user create tables; each new copy needs new ones")
	}
	const whole = "remove it; the views would be wrong without a transaction of the source, so the sink stops before one that it can't apply"
	if data := f.Errors.Data; data.Value != "stop" {
		refuse(data.At, "errors.data: "+data.Value, whole)
	}
	refuse(f.Errors.Loss.At, "i_know_this_loses_data", whole)
	refuse(f.Errors.DeadMax.At, "dead_max", whole)
}
