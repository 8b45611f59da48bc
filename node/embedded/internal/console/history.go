package console

import (
	"maps"
	"sync"
	"time"

	"weir/node/monitor"
)

// RecordEvery is the resolution of plots, and the time over which rates are averaged.
const RecordEvery = 10 * time.Second

// pointsMax bounds the points, of 16 bytes, that the series of accounts, streams and consumers share beyond the fewestPoints of each.
// About 700 series that change all the time have the full resolution.
const pointsMax = 1 << 18

// Plot is the history of one measure on one server.
type Plot struct {
	Measure string `json:"measure"`
	Server  string `json:"server"`
	// Values are RecordEvery apart, the newest last. Some may be unknownValue.
	Values []float32 `json:"values"`
}

// The measures of each kind of object. The first is a counter, which is shown as a rate, and so is "sent".
var (
	serverMeasures   = []string{"published", "sent", "clients", "sync", "memory", "bytes"}
	accountMeasures  = []string{"published", "sent", "clients"}
	streamMeasures   = []string{"stored", "messages", "bytes"}
	consumerMeasures = []string{"delivered", "backlog", "ack_pending"}
)

// history holds the last hour of this server, and of its accounts, replicas and consumers. The zero value is empty.
type history struct {
	mu      sync.Mutex
	objects map[object]*timeline
	// now is the time of the last record since start, which a step of the wall clock does not change.
	start time.Time
	now   time.Duration
	// server has the counters at the last record.
	server Server
}

// timeline is the history of one object.
type timeline struct {
	created  int64
	measures []string
	series   []series
	rate     float64
}

func (h *history) record(now time.Time, server *monitor.Server, snapshot *monitor.Snapshot) {
	h.mu.Lock()
	defer h.mu.Unlock()

	if h.objects == nil {
		h.objects, h.start = map[object]*timeline{}, now
	} else if now.Sub(h.start) <= h.now {
		return
	}
	h.now = now.Sub(h.start)

	var stored uint64
	for _, p := range snapshot.Progress {
		of := object{p.Account, asJSON(p.Stream), asJSON(p.Consumer)}
		if p.Consumer == "" {
			h.add(of, p.Created, streamMeasures, p.Total, p.Messages, p.Bytes)
			stored += p.Bytes
		} else {
			h.add(of, p.Created, consumerMeasures, p.Total, p.Messages, uint64(p.AckPending))
		}
	}
	for _, t := range snapshot.Tenants {
		h.add(object{account: t.Name}, 0, accountMeasures, t.Published, t.OutMsgs, uint64(t.Connections))
	}

	s := serverCounters(snapshot)
	meanSync := uint64(s.SyncNanos-h.server.SyncNanos) / max(s.Syncs-h.server.Syncs, 1)
	if j := snapshot.JetStream; j != nil {
		meanSync = max(meanSync, uint64(j.StallNanos)) // a sync that never ends is in no mean
	}
	h.add(object{}, 0, serverMeasures, s.Published, snapshot.Traffic.OutMsgs, uint64(max(s.Clients, 0)), meanSync, uint64(server.MemoryBytes), stored)
	h.server = s

	maps.DeleteFunc(h.objects, func(_ object, t *timeline) bool { return t.series[0].last().at != h.now })
	h.thin()
}

func (h *history) add(of object, created int64, measures []string, values ...uint64) {
	t := h.objects[of]
	if t == nil || t.created != created {
		t = &timeline{created: created, measures: measures, series: make([]series, len(measures))}
		h.objects[of] = t
	} else {
		before := t.series[0].last()
		t.rate = max(float64(values[0])-before.value, 0) / (h.now - before.at).Seconds()
	}

	for i, value := range values {
		t.series[i].add(point{h.now, float64(value)})
	}
}

// thin shares pointsMax among the series that need more than a few points.
func (h *history) thin() {
	var busy []*series
	for of, t := range h.objects {
		for i := range t.series {
			if len(t.series[i]) > fewestPoints && of != (object{}) {
				busy = append(busy, &t.series[i])
			}
		}
	}
	for _, s := range busy {
		s.thin(fewestPoints + pointsMax/len(busy))
	}
}

// rate returns by how much an object's counter grew a second between the last two records.
func (h *history) rate(of object) float64 {
	h.mu.Lock()
	defer h.mu.Unlock()

	if t := h.objects[of]; t != nil {
		return t.rate
	}
	return 0
}

func (h *history) plots(of object, server string) (plots []Plot) {
	h.mu.Lock()
	defer h.mu.Unlock()

	if t := h.objects[of]; t != nil {
		for i, measure := range t.measures {
			plots = append(plots, Plot{measure, server, t.series[i].resample(i == 0 || measure == "sent")})
		}
	}
	return plots
}
