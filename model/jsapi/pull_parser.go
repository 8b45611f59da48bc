package jsapi

import "bytes"

// PullParser parses bodies like ParsePullRequest. It remembers the last one, because a client tends to repeat its request. The zero value is
// ready to use.
type PullParser struct {
	body   [128]byte // longer ones are not remembered
	length int
	parsed PullRequest
}

// Parse returns the same as ParsePullRequest.
func (p *PullParser) Parse(body []byte) (r PullRequest, status string) {
	if p.length > 0 && bytes.Equal(body, p.body[:p.length]) {
		return p.parsed, ""
	}
	r, status = ParsePullRequest(body)
	if status == "" && len(body) <= len(p.body) {
		p.length = copy(p.body[:], body)
		p.parsed = r
	}
	return r, status
}
