package mqttwire

import (
	"bytes"
	"cmp"
	"io"
	"reflect"
	"slices"
	"testing"

	paho5 "github.com/eclipse/paho.golang/packets"
	paho3 "github.com/eclipse/paho.mqtt.golang/packets"
	"pgregory.net/rapid"
)

// TestPahoAgrees has Paho decode our bytes and encode them again. Its fields must be ours, and its bytes must parse as the same packets.
func TestPahoAgrees(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := drawConversation(t)
		through := throughPaho3
		if c.version == V5 {
			through = throughPaho5
		}
		var theirs bytes.Buffer
		for i := range c.packets {
			p := &c.packets[i]
			ours := Append(nil, c.version, p)
			if c.version == V5 && p.Type == DISCONNECT && len(ours) == 2 {
				// Paho can not read the short form of a normal end (MQTT 5, 3.14.2.1), which no server of ours sends.
				ours = []byte{ours[0], 1, byte(Success)}
			}
			got, want, err := through(p, bytes.NewReader(ours), &theirs)
			if err != nil || !reflect.DeepEqual(got, want) {
				t.Fatalf("%v: Paho reads %v, %v; want %v", p.Type, got, err, want)
			}
		}
		got, failure := parse(c.parser(Limits{}), theirs.Bytes(), every(whole))
		if failure != nil || !reflect.DeepEqual(sortProperties(got), sortProperties(c.packets)) {
			t.Fatalf("from Paho %+v, %v\nwant %+v", got, failure, c.packets)
		}
	})
}

// sortProperties orders properties by id, since only the order of those with one id has a meaning.
func sortProperties(packets []Packet) []Packet {
	sorted := func(ps Properties) (out Properties) {
		for _, p := range slices.SortedStableFunc(ps.All(), func(a, b Property) int { return cmp.Compare(a.ID, b.ID) }) {
			out = out.Append(p)
		}
		return out
	}
	for i := range packets {
		p := &packets[i]
		p.Properties = sorted(p.Properties)
		if p.Connect != nil && p.Connect.Will != nil {
			// Of the properties of a will, Paho reads all but writes only these.
			var written Properties
			for property := range p.Connect.Will.Properties.All() {
				if property.ID == WillDelayInterval || property.ID == UserProperty {
					written = written.Append(property)
				}
			}
			p.Connect.Will.Properties = sorted(written)
		}
	}
	return packets
}

// connectFields lists what the versions of CONNECT have in common.
func connectFields(c *Connect) []any {
	w := cmp.Or(c.Will, &Will{})
	return []any{c.CleanStart, c.KeepAlive, string(c.ClientID), string(c.Username), string(c.Password), w.QoS, w.Retain, string(w.Topic), string(w.Payload)}
}

func publishFields(p *Packet) []any {
	return []any{p.QoS, p.Dup, p.Retain, p.ID, string(p.Topic), string(p.Payload)}
}

// throughPaho3 copies one packet with the codec for 3.1.1. It returns some fields as Paho has read them, and as they are in p.
func throughPaho3(p *Packet, from io.Reader, to io.Writer) (got, want []any, err error) {
	packet, err := paho3.ReadPacket(from)
	if err != nil {
		return nil, nil, err
	}
	switch q := packet.(type) {
	case *paho3.ConnectPacket:
		got = []any{q.CleanSession, q.Keepalive, q.ClientIdentifier, q.Username, string(q.Password), q.WillQos, q.WillRetain, q.WillTopic, string(q.WillMessage)}
		want = connectFields(p.Connect)
	case *paho3.ConnackPacket:
		got = []any{q.SessionPresent, q.ReturnCode == paho3.ErrRefusedNotAuthorised, q.ReturnCode == paho3.ErrRefusedIDRejected}
		want = []any{p.SessionPresent, p.Reason == NotAuthorized, p.Reason == ClientIdentifierNotValid}
	case *paho3.PublishPacket:
		got = []any{q.Qos, q.Dup, q.Retain, q.MessageID, q.TopicName, string(q.Payload)}
		want = publishFields(p)
	case *paho3.SubscribePacket:
		got = []any{q.MessageID, len(q.Topics), q.Topics[0], q.Qoss[0]}
		want = []any{p.ID, len(p.Filters), string(p.Filters[0].Topic), p.Filters[0].QoS}
	default:
		got = []any{q.Details().MessageID}
		want = []any{p.ID}
	}
	return got, want, packet.Write(to)
}

// throughPaho5 is the same for version 5.
func throughPaho5(p *Packet, from io.Reader, to io.Writer) (got, want []any, err error) {
	packet, err := paho5.ReadPacket(from)
	if err != nil {
		return nil, nil, err
	}
	number := func(id PropertyID) uint32 { n, _ := p.Properties.Int(id); return n }
	text := func(id PropertyID) string { b, _ := p.Properties.Bytes(id); return string(b) }
	switch q := packet.Content.(type) {
	case *paho5.Connect:
		got = []any{q.CleanStart, q.KeepAlive, q.ClientID, q.Username, string(q.Password), q.WillQOS, q.WillRetain, q.WillTopic, string(q.WillMessage),
			orZero(q.Properties.SessionExpiryInterval), uint32(orZero(q.Properties.ReceiveMaximum)), orZero(q.Properties.MaximumPacketSize)}
		want = append(connectFields(p.Connect), number(SessionExpiryInterval), number(ReceiveMaximum), number(MaximumPacketSize))
	case *paho5.Connack:
		got = []any{q.SessionPresent, Reason(q.ReasonCode), q.Properties.AssignedClientID, uint32(orZero(q.Properties.TopicAliasMaximum))}
		want = []any{p.SessionPresent, p.Reason, text(AssignedClientIdentifier), number(TopicAliasMaximum)}
	case *paho5.Publish:
		got = []any{q.QoS, q.Duplicate, q.Retain, q.PacketID, q.Topic, string(q.Payload),
			q.Properties.ContentType, q.Properties.ResponseTopic, string(q.Properties.CorrelationData), orZero(q.Properties.MessageExpiry)}
		want = append(publishFields(p), text(ContentType), text(ResponseTopic), text(CorrelationData), number(MessageExpiryInterval))
	case *paho5.Subscribe:
		s := q.Subscriptions[0]
		got = []any{Filter{[]byte(s.Topic), s.QoS, s.NoLocal, s.RetainAsPublished, RetainHandling(s.RetainHandling)}, uint32(orZero(q.Properties.SubscriptionIdentifier))}
		want = []any{p.Filters[0], number(SubscriptionIdentifier)}
	default:
		got = []any{Type(packet.Type), packet.PacketID()}
		want = []any{p.Type, p.ID}
	}
	_, err = packet.WriteTo(to)
	return got, want, err
}

func orZero[T any](p *T) T { return *cmp.Or(p, new(T)) }
