package hardreads

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"weir/sim/internal/keyed"
	"weir/sim/internal/response"
	"weir/sim/internal/sites"
	"weir/sim/world"
)

// The statuses of direct gets, and the API's error code for "no message found".
const (
	statusEndOfBatch = 204
	statusNotFound   = 404
	codeNotFound     = 10037
)

// The endpoints for single messages.
const (
	apiGet    = "STREAM.MSG.GET."
	directGet = "DIRECT.GET."
)

// decodeGet returns the payload in the answer to a get, or whether the answer denies that there is a message. After an error it returns
// neither.
func decodeGet(endpoint string, m *sites.Message) (payload []byte, absent bool) {
	if m == nil {
		return nil, false
	}
	if status := response.Status(m.Header); status != 0 {
		return nil, status == statusNotFound
	}
	if endpoint == directGet {
		return m.Payload, false
	}
	var answer struct {
		Error   response.Error
		Message struct{ Data []byte }
	}
	if json.Unmarshal(m.Payload, &answer) != nil {
		return nil, false
	}
	return answer.Message.Data, answer.Error.ErrCode == codeNotFound
}

// gets reads each message by its sequence, by its key, or as the next one.
func (s *story) gets() {
	s.fill()
	endpoint := keyed.Pick(s.rand, apiGet, directGet)
	format := keyed.Pick(s.rand, `{"seq":%d}`, `{"last_by_subj":"`+s.name+`.%d"}`, `{"seq":%d,"next_by_subj":"`+s.name+`.*"}`)
	s.readCorrupt("a series of gets", func() (got reading) {
		for seq := 1; seq <= messages; seq++ {
			payload, absent := decodeGet(endpoint, s.request(endpoint+s.name, format, seq))
			if payload == nil {
				got.complete = absent
				break
			}
			s.add(&got, payload)
		}
		return got
	})
}

// batchGet reads all messages with one direct get.
func (s *story) batchGet() {
	s.fill()
	body := keyed.Pick(s.rand, wholeBatch, `{"multi_last":["`+s.name+`.*"]}`)
	s.readCorrupt("a batch of direct gets", func() reading { return s.getBatch(s.name, body) })
}

// wholeBatch is a direct get for all messages.
const wholeBatch = `{"seq":1,"batch":100}`

func (s *story) getBatch(stream, body string) (got reading) {
	ended := false
	inbox := s.listen(func(m *sites.Message) {
		status := response.Status(m.Header)
		if status == 0 {
			s.add(&got, m.Payload)
			return
		}
		ended = true
		nothingLeft := status == statusEndOfBatch && response.Field(m.Header, "Nats-Num-Pending") == "0"
		got.complete = nothingLeft || status == statusNotFound
	})
	s.client.PublishRequest("$JS.API."+directGet+stream, inbox, []byte(body))
	s.Await(patience, func() bool { return ended })
	return got
}

// durableConsumer works through the stream with a pull or push consumer, until that has nothing left.
func (s *story) durableConsumer() {
	s.fill()
	var got reading
	inbox := s.listen(func(m *sites.Message) {
		if response.Status(m.Header) == 0 {
			got.payloads = append(got.payloads, string(m.Payload))
			s.client.Publish(m.Reply, nil)
		}
	})
	consumer, pushTo := s.name+".worker", keyed.Pick(s.rand, "", inbox)

	s.readCorrupt("a durable consumer", func() reading {
		const config = `{"stream_name":%q,"config":{"durable_name":"worker","ack_policy":"explicit","ack_wait":%d,"deliver_subject":%q}}`
		s.request("CONSUMER.CREATE."+consumer, config, s.name, patience, pushTo)
		if pushTo == "" {
			s.client.PublishRequest("$JS.API.CONSUMER.MSG.NEXT."+consumer, inbox, fmt.Appendf(nil, `{"batch":%d,"expires":%d}`, messages, patience))
		}
		s.Await(patience, func() bool { return len(got.payloads) >= messages })

		var info struct {
			Pending    int `json:"num_pending"`
			AckPending int `json:"num_ack_pending"`
		}
		answer := s.request("CONSUMER.INFO."+consumer, "")
		got.complete = answer.Succeeded() && json.Unmarshal(answer.Payload, &info) == nil && info.Pending+info.AckPending == 0
		return got
	})
}

// list reads the bucket through an ordered consumer, as a library lists keys or downloads an object.
func (s *story) list() {
	s.fill()
	policy := keyed.Pick(s.rand, "all", "last_per_subject")
	s.readCorrupt("a list", func() (got reading) {
		inbox := s.listen(func(m *sites.Message) {
			// After a gap in the consumer sequence, a library would begin again.
			d, isDelivery := response.ParseDelivery([]byte(m.Reply))
			if isDelivery && d.ConsumerSeq == uint64(len(got.payloads)+1) {
				s.add(&got, m.Payload)
				got.complete = got.complete || d.Pending == 0
			}
		})
		const config = `{"stream_name":%q,"config":{"filter_subject":"%[1]s.*","deliver_subject":%q,"deliver_policy":%q,"ack_policy":"none",` +
			`"mem_storage":true,"num_replicas":1,"flow_control":true,"idle_heartbeat":5000000000}}`
		s.client.API(fmt.Sprint("$JS.API.CONSUMER.CREATE.", s.name, ".list", s.inboxes), fmt.Sprintf(config, s.name, inbox, policy), nil)
		s.Await(patience, func() bool { return got.complete })
		return got
	})
}

// copyStream reads the stream through a new mirror or source.
func (s *story) copyStream() {
	s.fill()
	name := s.name + "_COPY"
	origin := fmt.Sprintf(keyed.Pick(s.rand, `"mirror":{"name":%q}`, `"sources":[{"name":%q}]`), s.name)
	s.readCorrupt("a mirror or source", func() (got reading) {
		s.client.API("$JS.API.STREAM.CREATE."+name, fmt.Sprintf(`{"name":%q,"allow_direct":true,%s}`, name, origin), nil)
		s.Sleep(patience / 4)
		// The end of the copy is not yet the end of its origin.
		for _, payload := range s.getBatch(name, wholeBatch).payloads {
			s.add(&got, []byte(payload))
		}
		return got
	})
}

// overwrite puts keys while gets for them wait for a slow disk. Each get must return the old value or the new one.
func (s *story) overwrite() {
	const readTime = 50 * time.Millisecond
	s.fill()
	for server := range s.Hub.Machines() {
		s.Hub.SlowDisk(server, world.Slowdown{Until: int64(s.Now() + 4*readTime), Calls: world.StoreReads, Delay: readTime})
	}

	const everyKey, suffix = 3, " again"
	open := 0
	for seq := 1; seq <= messages; seq += everyKey {
		open++
		endpoint := keyed.Pick(s.rand, apiGet, directGet)
		s.client.RequestAsync("$JS.API."+endpoint+s.name, fmt.Appendf(nil, `{"last_by_subj":%q}`, s.subject(seq)), func(m *sites.Message) {
			open--
			payload, absent := decodeGet(endpoint, m)
			if absent || payload != nil && strings.TrimSuffix(string(payload), suffix) != s.payload(seq) {
				s.Fail("not-linearizable", "a get of %s, which is being overwritten, is answered with %.200q", s.subject(seq), m)
			}
		})
	}
	s.Sleep(time.Duration(s.rand.Below(int(readTime))))
	for seq := 1; seq <= messages; seq += everyKey {
		open++
		s.client.RequestAsync(s.subject(seq), []byte(s.payload(seq)+suffix), func(*sites.Message) { open-- })
	}
	s.Expect("the last answer to the gets and puts of "+s.name, func() bool { return open == 0 })
}
