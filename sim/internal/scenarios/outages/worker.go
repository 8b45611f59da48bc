package outages

import (
	"bytes"
	"fmt"
	"strconv"
	"time"

	"weir/model/jsapi"
	"weir/sim/internal/response"
	"weir/sim/internal/sites"
)

// The libraries that workers imitate. None of them pulls again after "no responders" or "Server Shutdown".
const (
	natsGo = "Consume of nats.go"
	// natsJS pulls again after no status 409. With the option bind, it does not ask for the consumer's info after missed heartbeats.
	natsJS = "consume of nats.js"
	// natsGoPolling never misses a heartbeat, because each call of Next starts that timer again.
	natsGoPolling = "Messages of nats.go with a short NextMaxWait"
)

const (
	// room is the number of messages that a worker asks for.
	room = 5
	// expiry is the default of both libraries.
	expiry = 30 * time.Second
)

// worker has a connection and a consumer of its own. It never finishes its first job, and so asks for nothing once it has a message.
type worker struct {
	*run
	library, consumer string
	heartbeat         time.Duration

	conn       *sites.Client
	inbox      string
	heardAt    time.Duration
	received   int
	lastStatus *sites.Message
	// unrequested counts the messages that a status has given back, and that the worker has not asked for again.
	unrequested int
}

func (w *worker) String() string {
	return fmt.Sprintf("%s with heartbeats of %v", w.library, w.heartbeat)
}

func (w *worker) start() {
	w.conn = w.Hub.Connect(w.home)
	w.inbox = w.conn.Inbox() + "pull.all"
	w.conn.Subscribe(w.inbox, "", w.receive)
	w.pull(room)
}

func (w *worker) pull(batch int) {
	if w.received > 0 {
		return
	}
	w.heardAt = w.Now()
	w.unrequested = 0
	body := fmt.Appendf(nil, `{"batch":%d,"expires":%d,"idle_heartbeat":%d}`, batch, expiry, w.heartbeat)
	w.conn.PublishRequest("$JS.API.CONSUMER.MSG.NEXT.S."+w.consumer, w.inbox, body)
}

func (w *worker) receive(m *sites.Message) {
	w.heardAt = w.Now()
	if m.Reply != "" {
		w.received++
		return
	}

	w.lastStatus = m
	is := func(status string) bool { return bytes.HasPrefix(m.Header, []byte("NATS/1.0 "+status)) }
	missing, _ := strconv.Atoi(response.Field(m.Header, "Nats-Pending-Messages"))
	missing += w.unrequested
	switch {
	case w.library == natsJS && is("409"):
		w.unrequested = missing
	case is(jsapi.StatusLeadershipChange):
		w.pull(room)
	case missing > 0 && (is(jsapi.StatusRequestTimeout) || is(jsapi.StatusBatchCompleted)):
		w.pull(missing)
	}
}

func (w *worker) checkHeartbeats() {
	if w.library != natsGoPolling && w.Now()-w.heardAt >= 2*w.heartbeat {
		w.pull(room)
	}
}
