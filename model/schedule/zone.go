package schedule

import (
	"archive/zip"
	"bytes"
	_ "embed"
	"errors"
	"io"
	"strings"
	"time"

	"weir/spec/assert"
)

var (
	// ErrZone is returned for an unknown time zone.
	ErrZone = errors.New("unknown time zone")
	// ErrPattern is returned for an invalid schedule pattern.
	ErrPattern = errors.New("invalid pattern")
)

// zoneArchive is the IANA time zone database as the Go distribution has it (lib/time/zoneinfo.zip), which is in the public domain.
//
// The state machines of streams depend on it: replicas with different data may disagree about the first time of a schedule with
// a time zone, if its rules changed for the near future. The others then repair the one that differs.
//
//go:embed zoneinfo.zip
var zoneArchive []byte

// zones finds the data of a time zone by its name.
var zones = openZones()

func openZones() map[string]*zip.File {
	archive, err := zip.NewReader(bytes.NewReader(zoneArchive), int64(len(zoneArchive)))
	assert.True(err == nil, "the embedded time zones are an archive")
	byName := make(map[string]*zip.File, len(archive.File))
	for _, f := range archive.File {
		if !strings.HasSuffix(f.Name, "/") {
			byName[f.Name] = f
		}
	}
	return byName
}

// KnownZone reports whether there is a time zone with the name. It costs less than loading it.
func KnownZone(name []byte) bool { return string(name) == "UTC" || zones[string(name)] != nil }

// LoadZone returns the time zone with an IANA name, nil when there is none.
func LoadZone(name string) *time.Location {
	if name == "UTC" {
		return time.UTC
	}
	f := zones[name]
	if f == nil {
		return nil
	}
	r, err := f.Open()
	if err != nil {
		return nil
	}
	data, err := io.ReadAll(r)
	if err != nil {
		return nil
	}
	zone, err := time.LoadLocationFromTZData(name, data)
	if err != nil {
		return nil
	}
	return zone
}
