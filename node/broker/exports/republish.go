package exports

import (
	"bytes"
	"encoding/json"
	"errors"

	"weir/model/jsapi"
)

// A stream may republish to the API of another domain, if its own account has configured that. An importer would thereby make requests that
// it has not imported.

// republishRefusal is what the importer is told.
const republishRefusal = "Permissions Violation: a client of another account may not name a request as the destination of republish; " +
	"choose another destination, or let the stream's own account configure it"

// configuresStream reports whether a subject is a request that gives a stream its configuration.
func configuresStream(to []byte) bool {
	_, configures := apiPrefixOf(to, ".API.STREAM.", "CREATE.", "UPDATE.", "RESTORE.")
	return configures
}

// republishesRequests reports whether a message on the subject configures a stream that republishes to a request.
func republishesRequests(to, body []byte) bool {
	if !configuresStream(to) {
		return false
	}
	body, tooLarge := jsapi.CheckRequestSize(body)
	if tooLarge != nil {
		return false // the API refuses it
	}

	type stream struct {
		Republish jsapi.Republish `json:"republish"`
	}
	var request struct {
		stream
		Restored stream `json:"config"`
	}
	// The API accepts a body with several JSON values.
	decoder := json.NewDecoder(bytes.NewReader(body))
	for {
		err := decoder.Decode(&request)
		if _, mistyped := errors.AsType[*json.UnmarshalTypeError](err); err != nil && !mistyped {
			return false
		}
		if request.Republish.NamesRequest() || request.Restored.Republish.NamesRequest() {
			return true
		}
	}
}
