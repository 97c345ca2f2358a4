package httpserver

import (
	"encoding/json"
	"net/http"
)

// WriteJSON answers with a value. It writes nothing if the value can't be encoded. The status 503 asks the caller to
// send the request again after a second.
func WriteJSON(w http.ResponseWriter, status int, value any) error {
	if status == http.StatusNoContent {
		w.WriteHeader(status)
		return nil
	}

	body, err := json.Marshal(value)
	if err != nil {
		return err
	}

	if status == http.StatusServiceUnavailable {
		w.Header().Set("Retry-After", "1")
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_, _ = w.Write(append(body, '\n')) // it fails only if the caller is gone
	return nil
}
