package monitor

import (
	"slices"

	"weir/spec/assert"
)

// Needed is a group that would have no majority without this server.
type Needed struct {
	// Account and Stream are empty for the catalog.
	Account string `json:"account,omitempty"`
	Stream  string `json:"stream,omitempty"`
	// Voters counts the group's voters, this server included. Missing names those that are unreachable, not current, stalled or stopping.
	Voters  int      `json:"voters"`
	Missing []string `json:"missing,omitempty"`
	// Unreplicated is set if the group is configured with fewer than three replicas, so that waiting does not help.
	Unreplicated bool `json:"unreplicated,omitempty"`
}

// Stopz is the document of /stopz, which tells whether the server may stop now.
type Stopz struct {
	// CanStop is set if every group keeps its majority without this server.
	CanStop bool `json:"can_stop"`
	// Catalog is set if the catalog does not.
	Catalog *Needed `json:"catalog,omitempty"`
	// Total counts the streams that do not, and Streams is one page of them.
	Total   int      `json:"total"`
	Streams []Needed `json:"streams,omitempty"`
	// DiskStalled explains that the disk of this server does not respond. That alone is no reason to keep it running.
	DiskStalled string `json:"disk_stalled,omitempty"`
}

// stopz answers with status 200 if the server may stop, and with 503 if not.
func (r *request) stopz(encode func(any) ([]byte, error)) Answer {
	q := queryParser{query: r.query}
	ignoreUnreplicated := q.boolean("ignore-unreplicated")
	offset, limit := q.page()
	if q.err != nil {
		return text(statusBadRequest, q.err.Error())
	}
	var needed []Needed
	var stall string
	if j := r.source.Snapshot(Want{Needed: true}).JetStream; j != nil {
		stall = j.Stall
		needed = slices.DeleteFunc(j.Needed, func(n Needed) bool { return ignoreUnreplicated && n.Unreplicated })
	}
	doc, status := Stopz{CanStop: len(needed) == 0, DiskStalled: stall}, statusOK
	if !doc.CanStop {
		status = statusUnavailable
		if needed[0].Stream == "" {
			doc.Catalog = &needed[0]
			needed = needed[1:]
		}
	}
	doc.Total = len(needed)
	doc.Streams = cut(needed, offset, limit)
	body, err := encode(&doc)
	assert.True(err == nil, "a document of plain fields encodes")
	return Answer{Status: status, ContentType: "application/json", Body: body}
}
