package jsapi

import (
	"bytes"
	"strconv"

	"weir/model/header"
)

// LevelServed reports whether the API level that a request asks for is served (ADR-44).
func LevelServed(hdr []byte) bool {
	if len(hdr) == 0 {
		return true
	}
	wanted := header.Get(hdr, header.RequiredAPILevel)
	if len(wanted) == 0 {
		return true
	}
	level, err := strconv.Atoi(string(wanted))
	return err == nil && level <= APILevel
}

// EmptyBody reports whether a body is empty or an empty JSON object.
func EmptyBody(body []byte) bool {
	const blanks = " \t\r\n"
	rest, isObject := bytes.CutPrefix(bytes.TrimLeft(body, blanks), []byte("{"))
	return len(body) == 0 || isObject && string(bytes.Trim(rest, blanks)) == "}"
}
