package mqttwire

import (
	"bytes"
	"reflect"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// parse feeds the stream in chunks of the sizes that cut returns. It overwrites each chunk afterwards, as a reader does.
func parse(p *Parser, stream []byte, cut func() int) (all []Packet, failure *Failure) {
	for len(stream) > 0 && failure == nil {
		chunk := bytes.Clone(stream[:min(cut(), len(stream))])
		var packets []Packet
		var n int
		packets, n, failure = p.Feed(chunk, nil)
		for i := range packets {
			all = append(all, packets[i].Clone())
		}
		clear(chunk)
		stream = stream[n:]
	}
	return all, failure
}

func every(n int) func() int { return func() int { return n } }

const whole = 1 << 30

func TestPacketsSurviveAnyChunks(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := drawConversation(t)
		for i := range c.packets {
			if size, encoded := Size(c.version, &c.packets[i]), Append(nil, c.version, &c.packets[i]); size != len(encoded) {
				t.Fatalf("%v has %d bytes, but Size says %d", c.packets[i].Type, len(encoded), size)
			}
		}
		sizes := rapid.SliceOfN(rapid.SampledFrom([]int{1, 2, 3, 50, 5000, whole}), 1, 4).Draw(t, "sizes")
		turn := 0
		got, failure := parse(c.parser(Limits{}), c.bytes(), func() int {
			turn++
			return sizes[turn%len(sizes)]
		})
		if failure != nil || !reflect.DeepEqual(got, c.packets) {
			t.Fatalf("got %+v, %v\nwant %+v", got, failure, c.packets)
		}
	})
}

// frame returns a packet with a short body.
func frame(first byte, body string) string { return string([]byte{first, byte(len(body))}) + body }

var (
	connect3 = frame(0x10, "\x00\x04MQTT\x04\x02\x00\x00\x00\x01c")
	connect5 = frame(0x10, "\x00\x04MQTT\x05\x02\x00\x00\x00\x00\x01c")
)

// badStreams has, for each thing that a client can get wrong, a stream and the reason for which it fails.
var badStreams = map[string]struct {
	stream string
	want   Reason
}{
	"NATS":                       {"CONNECT {}", ProtocolError},
	"PUBLISH first":              {"\x30", ProtocolError},
	"second CONNECT":             {connect5 + "\x10", ProtocolError},
	"CONNACK":                    {connect5 + "\x20", ProtocolError},
	"type 0":                     {connect5 + "\x00", MalformedPacket},
	"AUTH in 3.1.1":              {connect3 + "\xF0", MalformedPacket},
	"3.1 with a later level":     {frame(0x10, "\x00\x06MQIsdp\x04\x02\x00\x00\x00\x01c"), UnsupportedProtocolVersion},
	"level 6":                    {frame(0x10, "\x00\x04MQTT\x06"), UnsupportedProtocolVersion},
	"other name":                 {frame(0x10, "\x00\x04MQTX\x04\x02\x00\x00\x00\x01c"), MalformedPacket},
	"reserved connect flag":      {frame(0x10, "\x00\x04MQTT\x04\x03\x00\x00\x00\x01c"), MalformedPacket},
	"will retain without will":   {frame(0x10, "\x00\x04MQTT\x04\x22\x00\x00\x00\x01c"), MalformedPacket},
	"will QoS 3":                 {frame(0x10, "\x00\x04MQTT\x04\x1E\x00\x00\x00\x01c\x00\x01t\x00\x00"), MalformedPacket},
	"will with wildcard":         {frame(0x10, "\x00\x04MQTT\x04\x06\x00\x00\x00\x01c\x00\x01#\x00\x00"), TopicNameInvalid},
	"password alone in 3.1.1":    {frame(0x10, "\x00\x04MQTT\x04\x42\x00\x00\x00\x01c\x00\x01p"), MalformedPacket},
	"user name without its flag": {frame(0x10, "\x00\x04MQTT\x04\x02\x00\x00\x00\x01c\x00\x01u"), MalformedPacket},
	"flag without user name":     {frame(0x10, "\x00\x04MQTT\x04\x82\x00\x00\x00\x01c"), MalformedPacket},
	"receive maximum 0":          {frame(0x10, "\x00\x04MQTT\x05\x02\x00\x00\x03\x21\x00\x00\x00\x01c"), ProtocolError},
	"data without a method":      {frame(0x10, "\x00\x04MQTT\x05\x02\x00\x00\x03\x16\x00\x00\x00\x01c"), ProtocolError},
	"five bytes of length":       {connect3 + "\x30\x80\x80\x80\x80", MalformedPacket},
	"padded length in 5":         {connect5 + "\xC0\x80\x00", MalformedPacket},
	"QoS 3":                      {connect3 + "\x36", MalformedPacket},
	"DUP with QoS 0":             {connect3 + "\x38", MalformedPacket},
	"flags of PUBREL":            {connect3 + "\x60", MalformedPacket},
	"flags of PINGREQ":           {connect3 + "\xC1", MalformedPacket},
	"body of PINGREQ":            {connect3 + frame(0xC0, "x"), MalformedPacket},
	"reason in 3.1.1":            {connect3 + frame(0x40, "\x00\x01\x00"), MalformedPacket},
	"foreign reason":             {connect5 + frame(0x40, "\x00\x01\x04"), ProtocolError},
	"packet id 0":                {connect3 + frame(0x32, "\x00\x01t\x00\x00"), ProtocolError},
	"NUL":                        {connect3 + frame(0x30, "\x00\x01\x00"), MalformedPacket},
	"surrogate":                  {connect3 + frame(0x30, "\x00\x03\xED\xA0\x80"), MalformedPacket},
	"wildcard":                   {connect3 + frame(0x30, "\x00\x02a+"), TopicNameInvalid},
	"empty topic":                {connect5 + frame(0x30, "\x00\x00\x00"), ProtocolError},
	"topic beyond the packet":    {connect3 + frame(0x30, "\x00\x02a"), MalformedPacket},
	"alias 0":                    {connect5 + frame(0x30, "\x00\x01t\x03\x23\x00\x00"), TopicAliasInvalid},
	"property twice":             {connect5 + frame(0x30, "\x00\x01t\x04\x01\x00\x01\x00"), ProtocolError},
	"unknown property":           {connect5 + frame(0x30, "\x00\x01t\x02\xFF\x00"), MalformedPacket},
	"misplaced property":         {connect5 + frame(0x30, "\x00\x01t\x02\x17\x00"), MalformedPacket},
	"property beyond its list":   {connect5 + frame(0x30, "\x00\x01t\x02\x02\x00\x00\x00\x00"), MalformedPacket},
	"bad user property":          {connect5 + frame(0x30, "\x00\x01t\x06\x26\x00\x01\xFF\x00\x00"), MalformedPacket},
	"wildcard in response topic": {connect5 + frame(0x30, "\x00\x01t\x04\x08\x00\x01#"), ProtocolError},
	"identifier in PUBLISH":      {connect5 + frame(0x30, "\x00\x01t\x02\x0B\x01"), ProtocolError},
	"identifier 0":               {connect5 + frame(0x82, "\x00\x01\x02\x0B\x00\x00\x01t\x00"), ProtocolError},
	"no filter":                  {connect3 + frame(0x82, "\x00\x01"), ProtocolError},
	"empty filter":               {connect3 + frame(0xA2, "\x00\x01\x00\x00"), ProtocolError},
	"option of 5 in 3.1.1":       {connect3 + frame(0x82, "\x00\x01\x00\x01t\x04"), MalformedPacket},
	"reserved option":            {connect5 + frame(0x82, "\x00\x01\x00\x00\x01t\x40"), MalformedPacket},
	"retain handling 3":          {connect5 + frame(0x82, "\x00\x01\x00\x00\x01t\x30"), ProtocolError},
	"large CONNECT":              {"\x10\x80\x01", PacketTooLarge},
	"large PUBLISH":              {connect3 + "\x30\xFF\xFF\xFF\x7F", PacketTooLarge},
}

var smallLimits = Limits{ConnectBytes: 100, PacketBytes: 1000}

func TestBadInputFailsWithItsReason(t *testing.T) {
	for name, c := range badStreams {
		for _, size := range []int{1, whole} {
			p := NewParser(smallLimits)
			_, failure := parse(p, []byte(c.stream), every(size))
			if failure == nil || failure.Reason != c.want {
				t.Errorf("%s in chunks of %d: %v, want %v", name, size, failure, c.want)
				continue
			}
			if packets, n, again := p.Feed([]byte(connect5), nil); len(packets) > 0 || n > 0 || again != failure {
				t.Errorf("%s: the failed parser goes on: %v, %d, %v", name, packets, n, again)
			}
		}
	}
}

func TestAnswerFitsTheVersion(t *testing.T) {
	for _, c := range []struct {
		name     string
		accepted bool
		want     string
	}{
		{"level 6", false, "\x20\x02\x00\x01"},
		{"PUBLISH first", false, ""},
		{"wildcard", true, ""},
		{"receive maximum 0", false, "\x20\x03\x00\x82\x00"},
		{"alias 0", true, "\xE0\x01\x94"},
		{"alias 0", false, "\x20\x03\x00\x82\x00"},
	} {
		_, failure := parse(NewParser(smallLimits), []byte(badStreams[c.name].stream), every(whole))
		if got := failure.AppendAnswer(nil, c.accepted); string(got) != c.want {
			t.Errorf("%s, accepted %v: % x, want % x", c.name, c.accepted, got, c.want)
		}
	}
}

func TestReasonsAreTranslatedFor311(t *testing.T) {
	reasons := []Reason{GrantedQoS1, NotAuthorized}
	properties := Properties(nil).AppendBytes(ReasonString, []byte("why"))
	for want, p := range map[string]Packet{
		"\x20\x02\x00\x05":         {Type: CONNACK, Reason: NotAuthorized, Properties: properties},
		"\x20\x02\x00\x03":         {Type: CONNACK, Reason: QuotaExceeded},
		"\x40\x02\x00\x07":         {Type: PUBACK, ID: 7, Reason: NotAuthorized, Properties: properties},
		"\x90\x04\x00\x07\x01\x80": {Type: SUBACK, ID: 7, Reasons: reasons},
		"\xB0\x02\x00\x07":         {Type: UNSUBACK, ID: 7, Reasons: reasons},
	} {
		if got := Append(nil, V311, &p); string(got) != want {
			t.Errorf("%+v: % x, want % x", p, got, want)
		}
	}
}

func TestPaddedLengthIsAcceptedIn311(t *testing.T) {
	packets, failure := parse(NewParser(Limits{}), []byte(connect3+"\x30\x84\x80\x00\x00\x01tx"), every(1))
	if failure != nil || len(packets) != 2 || string(packets[1].Payload) != "x" {
		t.Fatalf("%+v, %v", packets, failure)
	}
}

func TestFeedStopsAfterConnectAndAtTheEndOfABatch(t *testing.T) {
	stream := []byte(connect3 + strings.Repeat("\xC0\x00", BatchMax+1))
	p := NewParser(Limits{})
	for _, want := range []int{1, BatchMax, 1} {
		packets, n, failure := p.Feed(stream, nil)
		if len(packets) != want || failure != nil {
			t.Fatalf("%d packets, %v; want %d", len(packets), failure, want)
		}
		stream = stream[n:]
	}
}

func TestLimitsAreExact(t *testing.T) {
	publish := func(size int) Packet { return Packet{Type: PUBLISH, Topic: []byte("t"), Payload: make([]byte, size-6)} }
	filters := func(n int) Packet {
		return Packet{Type: UNSUBSCRIBE, ID: 1, Filters: slices.Repeat([]Filter{{Topic: []byte("t")}}, n)}
	}
	for _, c := range []struct {
		limit      int
		fits, over Packet
		want       Reason
	}{
		{1000, publish(1000), publish(1001), PacketTooLarge},
		{0, filters(FiltersMax), filters(FiltersMax + 1), QuotaExceeded},
	} {
		stream := Append(Append([]byte(connect3), V311, &c.fits), V311, &c.over)
		packets, failure := parse(NewParser(Limits{PacketBytes: c.limit}), stream, every(whole))
		if len(packets) != 2 || failure == nil || failure.Reason != c.want {
			t.Errorf("%v: %d packets, %v", c.fits.Type, len(packets), failure)
		}
	}
}

func TestMemoryFollowsTheBytesReceived(t *testing.T) {
	p := NewParser(Limits{})
	stream := Append([]byte(connect3), V311, &Packet{Type: PUBLISH, Topic: []byte("t"), Payload: make([]byte, 1<<20)})
	parse(p, stream[:1000], every(100))
	if p.Release(); p.HeldBytes() > 2000 {
		t.Errorf("1000 bytes of a large packet take %d", p.HeldBytes())
	}
	if packets, failure := parse(p, stream[1000:], every(4096)); len(packets) != 1 || failure != nil || p.HeldBytes() > len(stream) {
		t.Errorf("%d packets, %v, %d bytes held", len(packets), failure, p.HeldBytes())
	}
	if p.Release(); p.HeldBytes() != 0 {
		t.Errorf("an idle parser holds %d bytes", p.HeldBytes())
	}
}

func TestPublishAllocatesNothing(t *testing.T) {
	p := NewParser(Limits{})
	packets, _, _ := p.Feed([]byte(connect5), make([]Packet, 0, 4))
	topic, payload := []byte("a/b"), make([]byte, 100)
	var properties Properties
	var stream []byte
	var expiry uint32
	allocations := testing.AllocsPerRun(10, func() {
		properties = properties[:0].AppendUser(topic, topic).AppendInt(MessageExpiryInterval, 9)
		stream = Append(stream[:0], V5, &Packet{Type: PUBACK, ID: 1})
		stream = Append(stream, V5, &Packet{Type: PUBLISH, QoS: 1, ID: 1, Topic: topic, Payload: payload, Properties: properties})
		packets, _, _ = p.Feed(stream[:20], packets[:0])
		packets, _, _ = p.Feed(stream[20:], packets[:0])
		expiry, _ = packets[0].Properties.Int(MessageExpiryInterval)
	})
	if allocations > 0 || expiry != 9 {
		t.Errorf("%v allocations, expiry %d", allocations, expiry)
	}
}

func TestTopicsAndFilters(t *testing.T) {
	long := strings.Repeat("a", FieldBytesMax)
	for s, want := range map[string][2]bool{
		"a": {true, true}, "/": {true, true}, "a b//$.*": {true, true}, long: {true, true},
		"#": {false, true}, "+": {false, true}, "+/+/#": {false, true}, "/+/": {false, true},
		"": {}, "a#": {}, "#/a": {}, "#/": {}, "a+": {}, "+a": {}, "++": {}, "a\x00": {}, "\xFF": {}, long + "a": {},
	} {
		if got := [2]bool{ValidTopic([]byte(s)), ValidFilter([]byte(s))}; got != want {
			t.Errorf("%.20q as topic and as filter: %v, want %v", s, got, want)
		}
	}
}

// FuzzParser checks that chunks change nothing, that memory is bounded, and that what was accepted is encoded to the same packets again.
func FuzzParser(f *testing.F) {
	for _, c := range badStreams { // order-free: a set of seeds
		f.Add([]byte(c.stream), uint8(0), uint8(3))
	}
	f.Add([]byte("\x20\x02\x01\x00\x90\x03\x00\x01\x80"), uint8(V311), uint8(1))
	f.Add([]byte("\x20\x03\x01\x00\x00\x30\x08\x00\x01t\x04\x0B\x01\x0B\x02\xE0\x01\x8E"), uint8(V5), uint8(1))
	f.Fuzz(func(t *testing.T, stream []byte, server, size uint8) {
		c := conversation{version: Version(server)}
		c.fromServer = c.version == V311 || c.version == V5
		atOnce, inChunks := c.parser(smallLimits), c.parser(smallLimits)
		want, wantFailure := parse(atOnce, stream, every(whole))
		got, failure := parse(inChunks, stream, every(1+int(size)))
		if !reflect.DeepEqual(got, want) || !reflect.DeepEqual(failure, wantFailure) {
			t.Fatalf("in chunks %+v, %v\nat once %+v, %v", got, failure, want, wantFailure)
		}
		if inChunks.HeldBytes() > 2*smallLimits.PacketBytes {
			t.Fatalf("%d bytes held", inChunks.HeldBytes())
		}
		c.version = atOnce.Version()
		c.packets = want
		if again, failure := parse(c.parser(Limits{}), c.bytes(), every(whole)); failure != nil || !reflect.DeepEqual(again, want) {
			t.Fatalf("encoded again %+v, %v\nwant %+v", again, failure, want)
		}
	})
}
