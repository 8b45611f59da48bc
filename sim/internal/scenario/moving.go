package scenario

import (
	"encoding/json"
	"fmt"
	"strconv"

	"weir/sim/plan"
)

// MoveFinal is the final state of a queue that another stream has drained.
type MoveFinal struct {
	// Sent is how many messages were acknowledged to their publisher; their contents are the numbers from 1 on, in their order.
	Sent int
	// Taken are the numbers that the other stream has, in its order.
	Taken []int
}

// Moving publishes to a stream that another one empties. One message follows the other, and each is repeated under its id until it is
// acknowledged: so all of them are known to have been stored once.
type Moving struct {
	load  *Load
	spec  *plan.Move
	sent  int
	final *MoveFinal
}

// Load is the interface to the rest of the workload.
type Load struct {
	// Ask sends a request of the administrator until it is answered.
	Ask func(subject string, header, body []byte, done func(status int, payload []byte))
	// Once sends an empty request, and neither repeats it nor waits for the answer.
	Once func(subject string)
	// Later runs something after a short while, At at a time of the simulation in nanoseconds.
	Later func(func())
	At    func(time int64, f func())
	// Rotten reports whether bytes at rest are damaged for good.
	Rotten func() bool
}

// Final returns the final state, or nil if the plan has no Move or the streams were unavailable.
func (m *Moving) Final() *MoveFinal {
	if m == nil {
		return nil
	}
	return m.final
}

func (m *Moving) to() string { return "TO" + m.spec.Name }

// moveWindowNanos is a duplicate window that outlasts every step of the clocks, so that the retry of a publish is never stored again.
const moveWindowNanos = 100 * 24 * 3600 * int64(1e9)

// StartMove creates both streams, publishes, and asks their leaders to step down. It returns nil for a plan without a Move.
func StartMove(spec *plan.Move, load *Load) *Moving {
	if spec == nil {
		return nil
	}
	m := &Moving{load: load, spec: spec}
	retention, copies := "workqueue", `"sources":[{"name":%q}]`
	if m.spec.Interest {
		retention = "interest"
	}
	if m.spec.Mirrors {
		copies = `"mirror":{"name":%q}`
	}
	from := fmt.Sprintf(`{"name":%q,"subjects":["%s.>"],"retention":%q,"num_replicas":%d,"duplicate_window":%d}`,
		m.spec.Name, m.spec.Name, retention, max(m.spec.Replicas, 1), moveWindowNanos)
	to := fmt.Sprintf(`{"name":%q,`+copies+`,"allow_direct":true,"num_replicas":%d}`, m.to(), m.spec.Name, max(m.spec.Replicas, 1))
	load.At(m.spec.AtMillis*1_000_000, func() {
		m.create(m.spec.Name, from, func() { m.create(m.to(), to, m.begin) })
	})
	for i, at := range m.spec.StepMillis {
		name := []string{m.spec.Name, m.to()}[i%2]
		load.At(at*1_000_000, func() { load.Once("$JS.API.STREAM.LEADER.STEPDOWN." + name) })
	}
	return m
}

// isError reports whether an answer of the API, or to a publisher, is an error.
func isError(payload []byte) bool {
	var answer struct {
		Error json.RawMessage `json:"error"`
	}
	return json.Unmarshal(payload, &answer) != nil || answer.Error != nil
}

func (m *Moving) create(name, config string, then func()) {
	m.load.Ask("$JS.API.STREAM.CREATE."+name, nil, []byte(config), func(_ int, answer []byte) {
		if isError(answer) {
			m.again(func() { m.create(name, config, then) })
			return
		}
		then()
	})
}

// again repeats something that was refused. Damage is not mended by that.
func (m *Moving) again(f func()) {
	if !m.load.Rotten() {
		m.load.Later(f)
	}
}

// moveInfo holds the relevant fields of a STREAM.INFO response.
type moveInfo struct {
	Error json.RawMessage `json:"error"`
	State struct {
		Messages  uint64 `json:"messages"`
		First     uint64 `json:"first_seq"`
		Last      uint64 `json:"last_seq"`
		Consumers int    `json:"consumer_count"`
	} `json:"state"`
}

func (m *Moving) info(name string, next func(*moveInfo)) {
	m.load.Ask("$JS.API.STREAM.INFO."+name, nil, nil, func(_ int, answer []byte) {
		var info moveInfo
		if json.Unmarshal(answer, &info) != nil || info.Error != nil {
			m.again(func() { m.info(name, next) })
			return
		}
		next(&info)
	})
}

// begin waits for the sourcing consumer, since earlier messages would be dropped for lack of interest.
func (m *Moving) begin() {
	m.info(m.spec.Name, func(info *moveInfo) {
		if info.State.Consumers == 0 {
			m.again(m.begin)
			return
		}
		m.publish()
	})
}

func (m *Moving) publish() {
	if m.sent == m.spec.Count {
		return
	}
	number := strconv.Itoa(m.sent + 1)
	id := []byte("NATS/1.0\r\nNats-Msg-Id: " + number + "\r\n\r\n")
	m.load.Ask(m.spec.Name+".x", id, []byte(number), func(_ int, answer []byte) {
		if isError(answer) {
			m.again(m.publish)
			return
		}
		m.sent++
		m.publish()
	})
}

// Read reads the other stream once it has everything and the first one is empty.
func (m *Moving) Read(done func()) {
	if m == nil || m.load.Rotten() {
		done()
		return
	}
	if m.sent < m.spec.Count {
		m.load.Later(func() { m.Read(done) })
		return
	}
	m.info(m.spec.Name, func(from *moveInfo) {
		if from.State.Messages > 0 {
			m.load.Later(func() { m.Read(done) })
			return
		}
		m.info(m.to(), func(to *moveInfo) {
			final := &MoveFinal{Sent: m.sent}
			m.readNext(max(to.State.First, 1), to.State.Last, final, func() {
				m.final = final
				done()
			})
		})
	})
}

func (m *Moving) readNext(seq, last uint64, final *MoveFinal, done func()) {
	if seq > last {
		done()
		return
	}
	m.load.Ask("$JS.API.DIRECT.GET."+m.to(), nil, fmt.Appendf(nil, `{"seq":%d}`, seq), func(status int, payload []byte) {
		if status != 0 && status != 404 { // an error says nothing about the message
			m.load.Later(func() { m.readNext(seq, last, final, done) })
			return
		}
		if number, err := strconv.Atoi(string(payload)); status == 0 && err == nil {
			final.Taken = append(final.Taken, number)
		}
		m.readNext(seq+1, last, final, done)
	})
}
