// Package hostile generates what a hostile client sends: requests of the JetStream API with boundary values in every field,
// long lists, forged messages, broken protocol, many subscriptions, and floods of requests with large answers.
//
// A Generator draws operations from a source of randomness, and does nothing else: equal sources give equal operations. Its
// caller sends them, to a server over a socket, or to an engine in a test.
//
// Operations are made to get past validation: most requests are valid but for a field or two, and name streams and
// consumers that earlier operations have created.
package hostile

import (
	"fmt"
	"math/bits"
	"strings"
)

// Random is a source of uniform numbers.
type Random interface{ Uint64() uint64 }

// Inbox is the pattern of all reply subjects. Subscribe to it to receive the answers.
const Inbox = "_INBOX.hostile.>"

// Limits bound operations. They should be those of the server, or less.
type Limits struct {
	// ListMax is the length of the longest lists, and the number of subscriptions or requests in one operation.
	ListMax int
	// PayloadBytes bounds payloads with their headers, LineBytes a line of the protocol.
	PayloadBytes, LineBytes int
	// ReplicasMax bounds the replicas of the streams with optional features; 0 means 1.
	ReplicasMax int
}

// Operation is one thing that a hostile client does.
type Operation struct {
	// Name is the kind of the operation: a request's subject without its arguments, or a few words.
	Name string
	// Bytes is text of the client protocol, not always valid. The connection may be closed because of it.
	Bytes []byte
	// Stranger says that the bytes are sent on a new connection, in the place of credentials.
	Stranger bool
	// Deaf says that the client does not read for a while after the operation.
	Deaf bool
}

// Generator draws operations.
type Generator struct {
	random Random
	limits Limits
	reply  int    // the number of the last reply subject
	drawn  int    // operations so far
	topic  string // the stream that Dialogue is about
}

// New returns a generator.
func New(random Random, limits Limits) *Generator { return &Generator{random: random, limits: limits} }

// kinds are the generators of operations, each as often as its weight says.
var kinds = []struct {
	weight int
	draw   func(*Generator) Operation
}{
	{30, (*Generator).request},
	{6, (*Generator).question},
	{8, (*Generator).fill},
	{6, (*Generator).flood},
	{4, (*Generator).longList},
	{6, (*Generator).header},
	{6, (*Generator).Features},
	{6, (*Generator).forged},
	{4, (*Generator).subjects},
	{3, (*Generator).subscriptions},
	{3, (*Generator).broken},
	{3, (*Generator).stranger},
}

// Next draws an operation. The first ones create streams and consumers, so that the others find some.
func (g *Generator) Next() Operation {
	n := g.drawn
	g.drawn++
	if n < streams {
		stream, consumer := fmt.Sprintf("s%d", n), g.consumer()
		b := g.publish(nil, "$JS.API.STREAM.CREATE."+stream, g.inbox(), object(validStream(g, stream, "")))
		b = g.publish(b, "$JS.API.CONSUMER.CREATE."+stream+"."+consumer, g.inbox(), object(validConsumer(g, stream, consumer)))
		return Operation{Name: "create a stream and a consumer", Bytes: b}
	}
	sum := 0
	for _, k := range kinds {
		sum += k.weight
	}
	at := g.below(sum)
	i := 0
	for ; at >= kinds[i].weight; i++ {
		at -= kinds[i].weight
	}
	return kinds[i].draw(g)
}

// below returns a uniform number in [0, n).
func (g *Generator) below(n int) int {
	high, _ := bits.Mul64(g.random.Uint64(), uint64(n))
	return int(high)
}

// chance is true once in n times.
func (g *Generator) chance(n int) bool { return g.below(n) == 0 }

// many is the length of a list: mostly short, sometimes as long as it may be.
func (g *Generator) many() int {
	switch g.below(8) {
	case 0:
		return g.limits.ListMax
	case 1:
		return 1 + g.below(g.limits.ListMax)
	default:
		return g.below(4)
	}
}

func pick[T any](g *Generator, values ...T) T { return values[g.below(len(values))] }

// The streams and consumers that operations are about: few, so that operations meet. The stream sN has the subjects sN.>.
const (
	streams   = 6
	consumers = 5
)

func (g *Generator) stream() string   { return fmt.Sprintf("s%d", g.below(streams)) }
func (g *Generator) consumer() string { return fmt.Sprintf("c%d", g.below(consumers)) }

// inbox returns a new reply subject.
func (g *Generator) inbox() string {
	g.reply++
	return fmt.Sprintf("%s%d", strings.TrimSuffix(Inbox, ">"), g.reply)
}

// publish appends a message.
func (g *Generator) publish(dst []byte, subject, reply, payload string) []byte {
	payload = payload[:min(len(payload), g.limits.PayloadBytes)]
	return fmt.Appendf(dst, "PUB %s %s %d\r\n%s\r\n", subject, reply, len(payload), payload)
}

// publishHeader appends a message with a header, which is the text behind the first line.
func (g *Generator) publishHeader(dst []byte, subject, header, payload string) []byte {
	const first, last = "NATS/1.0\r\n", "\r\n"
	header = first + header[:min(len(header), g.limits.PayloadBytes-len(first+last))] + last
	payload = payload[:min(len(payload), g.limits.PayloadBytes-len(header))]
	return fmt.Appendf(dst, "HPUB %s %s %d %d\r\n%s%s\r\n", subject, g.inbox(), len(header), len(header)+len(payload), header, payload)
}
