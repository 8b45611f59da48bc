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

// Both archives are compiled from the IANA time zone database (https://www.iana.org/time-zones), which is in the public domain.
var (
	// frozenArchive must never change, because state machines depend on it. It decides which names of zones a stream accepts, and it gives
	// the first due time of the schedules in entries before rules.LeaderKnowsLocalTime. It is the archive of a Go distribution.
	//
	//go:embed zones_frozen.zip
	frozenArchive []byte

	// currentArchive has today's rules. Only leaders read it, and they put the results into commands, so the servers of a cluster may have
	// different releases of it. The script renew-zones writes it, and notes its release and the time in zones_current.txt.
	//
	//go:embed zones_current.zip
	currentArchive []byte
)

var frozenZones, currentZones = openZones(frozenArchive), openZones(currentArchive)

// zones finds the data of a time zone by its name.
type zones map[string]*zip.File

func openZones(data []byte) zones {
	archive, err := zip.NewReader(bytes.NewReader(data), int64(len(data)))
	assert.True(err == nil, "the embedded time zones are an archive")
	byName := make(zones, len(archive.File))
	for _, f := range archive.File {
		if !strings.HasSuffix(f.Name, "/") {
			byName[f.Name] = f
		}
	}
	return byName
}

// KnownZone reports whether a schedule may name the time zone. It costs less than loading the zone.
func KnownZone(name []byte) bool { return string(name) == "UTC" || frozenZones[string(name)] != nil }

// LoadZone returns the time zone with an IANA name, nil when there is none. State machines must not call it, because its rules change.
func LoadZone(name string) *time.Location { return currentZones.load(name) }

func (z zones) load(name string) *time.Location {
	if name == "UTC" {
		return time.UTC
	}
	f := z[name]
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
