//go:build unix

package main

import (
	"errors"
	"fmt"

	"weir/cmd/internal/servertest/testbed"
	"weir/transport/mqttwire"
)

// recordedMQTT is what the release has promised to MQTT clients. Messages are written as "TOPIC PAYLOAD".
type recordedMQTT struct {
	// Queued has the messages that wait for each absent session. A session subscribes to the topics below its client id.
	Queued map[string][]string
	// Retained has the retained payload of each topic.
	Retained map[string]string
}

var recordedSessions = []string{"door", "lamp"}

func (h *randomHistory) dialMQTT(s *testbed.Server, clientID string, durable bool) *testbed.MQTTClient {
	client, err := testbed.DialMQTT(s.MQTT, clientID, durable, testbed.AnswerMax)
	if err != nil {
		h.t.Fatal(clientID, err)
	}
	return client
}

// createSessions leaves absent sessions that subscribe at QoS 1 and 2.
func (h *randomHistory) createSessions(s *testbed.Server) *recordedMQTT {
	for i, clientID := range recordedSessions {
		client := h.dialMQTT(s, clientID, true)
		if err := client.Subscribe(clientID+"/#", uint8(1+i)); err != nil {
			h.t.Fatal(clientID, err)
		}
		client.Close()
	}
	return &recordedMQTT{Queued: map[string][]string{}, Retained: map[string]string{}}
}

// publishMQTT sends messages with payloads of about size bytes to the sessions, and adds them to promised once they are acknowledged.
func (h *randomHistory) publishMQTT(s *testbed.Server, promised *recordedMQTT, size int) {
	const messages = 20
	client := h.dialMQTT(s, "publisher", false)
	defer client.Close()

	for range messages {
		clientID := oneOf(h, recordedSessions...)
		topic, payload := clientID+"/"+oneOf(h, "a", "b", "c", "d/e"), fmt.Sprintf("%0*d", size, h.IntN(1000))
		p := &mqttwire.Packet{
			Type: mqttwire.PUBLISH, ID: 1, QoS: oneOf[uint8](h, 1, 2), Retain: h.IntN(3) == 0, Topic: []byte(topic), Payload: []byte(payload),
		}
		if err := publishAndConfirm(client, p); err != nil {
			h.t.Fatal(topic, err)
		}

		promised.Queued[clientID] = append(promised.Queued[clientID], topic+" "+payload)
		if p.Retain {
			promised.Retained[topic] = payload
		}
	}
}

func publishAndConfirm(client *testbed.MQTTClient, p *mqttwire.Packet) error {
	client.Queue(p)
	if p.QoS == 1 {
		_, err := client.Expect(mqttwire.PUBACK)
		return err
	}

	_, notReceived := client.Expect(mqttwire.PUBREC)
	client.Queue(&mqttwire.Packet{Type: mqttwire.PUBREL, ID: p.ID})
	_, notCompleted := client.Expect(mqttwire.PUBCOMP)
	return errors.Join(notReceived, notCompleted)
}
