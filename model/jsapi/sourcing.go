package jsapi

import (
	"cmp"
	"crypto/sha256"
	"slices"
	"strings"
	"time"

	"weir/model/subject"
)

// A stream that copies an origin with interest or work-queue retention does so through a durable consumer of the origin. The consumer's
// name is derived from the configuration, so that it is found again after a restart (ADR-60).

// shortHash returns the 8-character hash that nats-server uses in generated names.
func shortHash(text string) string {
	sum := sha256.Sum256([]byte(text))
	hash := make([]byte, nameBytes)
	for i := range hash {
		hash[i] = base62[int(sum[i])%len(base62)]
	}
	return string(hash)
}

// ReplyScope returns what stands before the stream's name in version 2 of the subjects for acks and flow control (ADR-15): the domain and
// a hash of the account, each followed by a dot.
func ReplyScope(domain, account string) string {
	return cmp.Or(domain, "_") + "." + shortHash(account) + "."
}

// Identity distinguishes a stream from others that have had its name. It is a hash of the creation time in Unix nanoseconds.
func Identity(created int64) string {
	return shortHash(time.Unix(0, created).UTC().Format(time.RFC3339Nano))
}

// validConsumer reports whether the durable consumer of a mirror or source, if it names one, is well-formed. The consumer defines the
// filter and the start, so the source must not set them too.
func (s *StreamSource) validConsumer() bool {
	c := s.Consumer
	if c == nil {
		return true
	}
	return ValidName(c.Name) && ValidPattern(c.DeliverSubject) && !subject.HasWildcard(c.DeliverSubject) &&
		s.OptStartSeq == 0 && s.OptStartTime == nil && s.FilterSubject == ""
}

// CopyConsumer describes the consumer by which a stream copies another one.
type CopyConsumer struct {
	// Name is its name among the consumers of the origin.
	Name string
	// Own is set if the user created the consumer. The server then neither creates nor deletes it.
	Own bool
}

// Copier identifies a stream that copies others.
type Copier struct {
	Account, Domain string
	Config          *StreamConfig
}

// Consumer returns the consumer through which the stream copies one of its origins.
func (c *Copier) Consumer(origin *StreamSource) CopyConsumer {
	namesakes := 0
	for _, other := range c.Config.Sources {
		if other.Name == origin.Name {
			namesakes++
		}
	}
	return c.ConsumerAmong(origin, namesakes)
}

// ConsumerAmong is Consumer for a caller that knows how many of the sources have the name of origin.
func (c *Copier) ConsumerAmong(origin *StreamSource, namesakes int) CopyConsumer {
	if origin.Consumer != nil {
		return CopyConsumer{Name: origin.Consumer.Name, Own: true}
	}
	if c.Config.Mirror != nil {
		return CopyConsumer{Name: c.ConsumerName("", false)}
	}
	return CopyConsumer{Name: c.ConsumerName(origin.IndexName(), namesakes > 1)}
}

// ConsumerName returns the name of the consumer for the source with an index name or, for "", the mirror. The stream need not have it any more.
func (c *Copier) ConsumerName(source string, namesakes bool) string {
	id := c.Config.Name + " " + c.Account
	if c.Domain != "" {
		id += " " + c.Domain
	}
	id = shortHash(id)
	if source == "" {
		return "JS_MIRROR_" + id
	}
	if namesakes {
		id += " " + source
	}
	return "JS_SRC_" + shortHash(id)
}

// Made reports whether the metadata of a consumer names this stream as its copy, as that of ConsumerConfig does.
func (c *Copier) Made(consumer *ConsumerConfig) bool {
	prefix, m := c.metadataPrefix(), consumer.Metadata
	return m[prefix+"stream"] == c.Config.Name && m[prefix+"acc"] == c.Account && m[prefix+"domain"] == c.Domain
}

func (c *Copier) metadataPrefix() string {
	if c.Config.Mirror != nil {
		return "_nats.mirror."
	}
	return "_nats.src."
}

// SourcingSubject returns the deliver subject in the ConsumerConfig of the named consumer of an origin.
func SourcingSubject(consumer, origin string) string {
	if strings.HasPrefix(consumer, "JS_MIRROR_") {
		return "$JS.M." + shortHash(consumer+" "+origin)
	}
	return "$JS.S." + shortHash(consumer+" "+origin)
}

// MakeDurableForSourcing turns the ephemeral consumer that a copy in another account or domain asks for into the one that it gets from an
// origin with interest or work-queue retention.
func (c *ConsumerConfig) MakeDurableForSourcing() {
	c.Direct, c.Durable, c.AckPolicy = false, c.Name, AckFlowControl
	c.AckWait, c.MaxDeliver, c.InactiveThreshold = 0, 0, 0
}

// Refilters reports whether c gives the consumer of a mirror or source other filters than old. That consumer has passed messages which
// only the new filters select, so a new one has to take its place.
func (c *ConsumerConfig) Refilters(old *ConsumerConfig) bool {
	return c.Sourcing && old.Sourcing && !slices.Equal(c.Filters(), old.Filters())
}

// ConsumerConfig returns the configuration of the consumer to create on an origin. The caller must normalize it.
func (c *Copier) ConsumerConfig(origin *StreamSource) *ConsumerConfig {
	name := c.Consumer(origin).Name
	prefix := c.metadataPrefix()
	config := &ConsumerConfig{
		Durable: name, Name: name, AckPolicy: AckFlowControl, DeliverSubject: SourcingSubject(name, origin.Name), Sourcing: true,
		Metadata: map[string]string{prefix + "stream": c.Config.Name, prefix + "acc": c.Account},
	}
	if c.Domain != "" {
		config.Metadata[prefix+"domain"] = c.Domain
	}
	if filters := origin.Filters(); len(filters) == 1 {
		config.FilterSubject = filters[0]
	} else {
		config.FilterSubjects = filters
	}
	return config
}
