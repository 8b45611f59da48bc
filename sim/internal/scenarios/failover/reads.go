package failover

import (
	"bytes"
	"encoding/json"
	"fmt"
	"time"

	"weir/sim/internal/keyed"
	"weir/sim/internal/response"
	"weir/sim/internal/sites"
)

// reader sends one read after the other. Each must show the newest publish that was acknowledged before it.
type reader struct {
	*client
	nextAt time.Duration
	last   *request
}

func (r *reader) act() {
	waits := r.last != nil && r.last.answer == nil
	if waits || r.gone() || r.Now() < r.nextAt || r.newestStored == nil {
		return
	}
	r.nextAt = r.Now() + r.millis(5, 80)
	r.last = keyed.Pick(r.rand, r.get, r.getDirectly, r.streamInfo, r.consumerInfo, r.streamNames)(r.newestStored)
}

// read sends a request to the API of the stream.
func (r *reader) read(subject, body string, succeeded func(*sites.Message) bool) *request {
	return r.ask(r.ofStream, subject, r.api+subject, nil, []byte(body), succeeded)
}

func (r *reader) get(p *publish) *request {
	return r.read("STREAM.MSG.GET."+r.stream, fmt.Sprintf(`{"seq":%d}`, p.ackedSeq), func(m *sites.Message) bool {
		var result struct{ Message struct{ Data []byte } }
		if !m.Succeeded() || json.Unmarshal(m.Payload, &result) != nil {
			return false
		}
		r.compare(p, result.Message.Data)
		return true
	})
}

func (r *reader) getDirectly(p *publish) *request {
	return r.read("DIRECT.GET."+r.stream, fmt.Sprintf(`{"seq":%d}`, p.ackedSeq), func(m *sites.Message) bool {
		r.compare(p, m.Payload)
		return true
	})
}

func (r *reader) compare(p *publish, payload []byte) {
	if !bytes.Equal(payload, p.payload) {
		r.Fail("invented", "%s has read %q at %d, which is the sequence of %v", r.name, payload, p.ackedSeq, p)
	}
}

func (r *reader) info(subject string, succeeded func(*sites.Message) bool) *request {
	q := r.read(subject, "", succeeded)
	q.varies = true
	return q
}

func (r *reader) streamInfo(p *publish) *request {
	return r.info("STREAM.INFO."+r.stream, func(m *sites.Message) bool {
		var info response.Result
		if !m.Succeeded() || json.Unmarshal(m.Payload, &info) != nil {
			return false
		}
		if info.State.Last < p.ackedSeq {
			r.Fail("stale-read", "%s is told that %s ends at %d, after a PubAck with %d", r.name, r.stream, info.State.Last, p.ackedSeq)
		}
		return true
	})
}

func (r *reader) consumerInfo(*publish) *request {
	return r.info("CONSUMER.INFO."+r.stream+"."+keyed.Pick(r.rand, r.consumers...).name, (*sites.Message).Succeeded)
}

// streamNames goes to the leader of the catalog, which is struck whenever the same server leads the stream.
func (r *reader) streamNames(*publish) *request {
	return r.ask(r.ofCatalog, "STREAM.NAMES", r.api+"STREAM.NAMES", nil, nil, (*sites.Message).Succeeded)
}
