package source

import (
	"encoding/binary"
	"slices"

	"weir/model/fields"
	"weir/model/jsapi"
	"weir/model/stream/internal/digest"
)

// departuresMax bounds the departures of a stream. The origins of older ones have been told once.
const departuresMax = 1024

// Link is a mirror or source in another account or domain, with all that decides the name of its consumer there.
type Link struct {
	// API is the prefix of the origin's API, and Stream its name.
	API, Stream string
	// Source is the index name of the source, or "" for a mirror.
	Source string
	// Namesakes is set if other sources had the same Stream.
	Namesakes bool
}

// Departure is a link that has ended, and may have left its consumer or copied jobs at the origin.
type Departure struct {
	Link
	// Version is that of the configuration that has ended it.
	Version uint64
}

// Departures are those that their origins have not confirmed yet, the oldest first.
type Departures []Departure

// Links returns the links of a configuration, other than those through a consumer of the user.
func Links(config *jsapi.StreamConfig) (links []Link) {
	named := map[string]int{}
	for _, s := range config.Sources {
		named[s.Name]++
	}

	for _, s := range config.Copied() {
		if s.External == nil || s.Consumer != nil {
			continue
		}
		link := Link{API: s.External.APIPrefix, Stream: s.Name, Namesakes: named[s.Name] > 1}
		if config.Mirror == nil {
			link.Source = s.IndexName()
		}
		links = append(links, link)
	}
	return links
}

// Add records the links of before that are not among those of after.
func (d *Departures) Add(before, after []Link, version uint64) {
	ended := map[Link]bool{}
	for _, link := range before {
		ended[link] = true
	}
	for _, link := range after {
		delete(ended, link)
	}

	all := slices.DeleteFunc(*d, func(old Departure) bool { return ended[old.Link] })
	for _, link := range before {
		if ended[link] {
			all = append(all, Departure{link, version})
		}
	}
	*d = all[max(len(all)-departuresMax, 0):]
}

// Confirm forgets the departures from an origin up to a version.
func (d *Departures) Confirm(api, stream string, version uint64) {
	*d = slices.DeleteFunc(*d, func(old Departure) bool { return old.API == api && old.Stream == stream && old.Version <= version })
}

// Digest folds the departures into the hash h. None leave it as it is.
func (d Departures) Digest(h uint64) uint64 {
	if len(d) == 0 {
		return h
	}
	return digest.Mix(h, digest.Text(string(d.Append(nil))))
}

// Append appends the departures to a checkpoint section.
func (d Departures) Append(dst []byte) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(d)))
	for _, one := range d {
		for _, text := range []string{one.API, one.Stream, one.Source} {
			dst = fields.AppendText(dst, text)
		}
		dst = binary.AppendUvarint(fields.AppendBool(dst, one.Namesakes), one.Version)
	}
	return dst
}

// ReadDepartures decodes the output of Append.
func ReadDepartures(r *fields.Reader) (d Departures) {
	for range r.Count() {
		link := Link{API: string(r.Bytes()), Stream: string(r.Bytes()), Source: string(r.Bytes()), Namesakes: r.Bool()}
		d = append(d, Departure{link, r.Uvarint()})
	}
	return d
}
