package debezium

import "encoding/json"

// IsNotice reports whether a message without an operation is one that Debezium sends between
// changes: a heartbeat, the begin or end of a transaction, or a change of a schema. It is strict,
// so that a stream of bare rows is not skipped as a whole.
func IsNotice(message []byte) bool {
	var fields map[string]json.RawMessage
	if json.Unmarshal(message, &fields) != nil {
		return false
	}
	if payload := fields["payload"]; payload != nil {
		fields = nil
		if json.Unmarshal(payload, &fields) != nil {
			return false
		}
	}
	has := func(name string) bool { return fields[name] != nil }
	switch status := string(fields["status"]); {
	case status == `"BEGIN"` || status == `"END"`:
		return has("id") && (has("event_count") || has("ts_ms"))
	case has("ddl") || has("tableChanges"):
		return has("source")
	}
	for name := range fields {
		if name != "ts_ms" && name != "ts_us" && name != "ts_ns" {
			return false
		}
	}
	return has("ts_ms")
}
