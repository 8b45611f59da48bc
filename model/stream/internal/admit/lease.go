package admit

import (
	"bytes"
	"strconv"
	"time"

	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/model/stream/internal/index"
	"weir/model/subject"
)

// Client libraries can give a key a TTL when they create it, but not when they update it. A lock that was renewed once would therefore
// outlive its holder. In a stream with jsapi.MetadataKeepTTL, a compare-and-set inherits the TTL of the value that it replaces.
//
// A plain put does not inherit, because its result would depend on whether it arrives just before or just after the expiry.

// KeepsTTL reports whether updates inherit TTLs under a version of the rules.
func (c *Checker) KeepsTTL(version rules.Version) bool {
	return c.keepsTTL && version.Has(rules.UpdatesKeepTTL)
}

// InheritTTL adds Nats-TTL to the header of a client's message if the message inherits a TTL. Mirrors and backups then need no rule of their
// own. It must precede the checks, because bytes that they have not counted could evict another key from a full bucket.
func (c *Checker) InheritTTL(p *Message) {
	if c.keepsTTL { // inlined, so that other streams do not pay for a call
		c.inheritTTL(p)
	}
}

func (c *Checker) inheritTTL(p *Message) {
	ttl := c.inheritableTTL(p.Subject, c.updatedSeq(p))
	if ttl == index.NoTTL {
		return
	}
	sentBytes := len(p.Header)
	p.SetHeader(header.Append(p.Header, header.TTL, formatTTL(ttl)))
	p.inheritedBytes = uint8(len(p.Header) - sentBytes)
}

// InheritedBytes predicts how much InheritTTL will add to a message that is not applied yet. to is the subject under which it is stored.
func (c *Checker) InheritedBytes(to, hdr []byte, version rules.Version) int {
	if !c.KeepsTTL(version) {
		return 0
	}
	p := Message{Subject: to, Rules: version}
	p.SetHeader(hdr)

	ttl := index.TTLMax // a value that is itself not applied yet may have any TTL
	if seq := c.updatedSeq(&p); seq <= c.index.Last() {
		ttl = c.inheritableTTL(to, seq)
	}
	if ttl == index.NoTTL {
		return 0
	}
	return len(header.TTL+": \r\n") + len(formatTTL(ttl))
}

// updatedSeq returns the sequence of the value that a message expects to replace, or 0 if the message cannot inherit.
func (c *Checker) updatedSeq(p *Message) uint64 {
	f := &p.Fields
	if !c.KeepsTTL(p.Rules) || len(f.expectedSubjectSeq) == 0 {
		return 0
	}
	expectsOtherSubject := len(f.expectedFilter) > 0 && !bytes.Equal(f.expectedFilter, p.Subject)
	if expectsOtherSubject || subject.HasWildcard(p.Subject) {
		return 0
	}
	if isMarker(p) || header.Has(p.Header, header.TTL) {
		return 0
	}
	return header.ParseSequence(f.expectedSubjectSeq)
}

// isMarker reports whether a message says that its key has no value.
func isMarker(p *Message) bool { return p.Fields.tombstone || header.Has(p.Header, header.KVOperation) }

// checkLease refuses to grant or renew a lease that max_age would end before its TTL, because the holder would still rely on it.
func (c *Checker) checkLease(p *Message) *jsapi.Error {
	if !c.keepsTTL || c.config.MaxAge == 0 || !p.Rules.Has(rules.LeasesFitMaxAge) {
		return nil
	}
	ttl, valid := index.ParseTTLUnder(p.Rules, p.Fields.ttl)
	isLease := valid && ttl != index.NeverExpires && len(p.Fields.expectedSubjectSeq) > 0 && !isMarker(p)
	if isLease && time.Duration(ttl)*time.Second > c.config.MaxAge {
		return jsapi.LeaseOutlastsMaxAge()
	}
	return nil
}

// inheritableTTL returns the TTL of the message at seq if that is the current value of the key, and otherwise NoTTL.
func (c *Checker) inheritableTTL(key []byte, seq uint64) index.TTL {
	if seq == 0 || seq != c.index.Subjects.Last(key) {
		return index.NoTTL
	}
	// Creating a key anew is a compare-and-set on its marker. The new value must not expire with the marker's TTL.
	if c.index.Size(seq).Tombstone() {
		return index.NoTTL
	}
	return c.index.TTL(seq)
}

// markDelete makes a key-value delete a tombstone, as a purge always is. The index could not tell it from a value otherwise.
func markDelete(p *Message) {
	if string(header.Get(p.Header, header.KVOperation)) == header.KVDelete {
		p.Fields.tombstone = true
	}
}

// formatTTL returns the value of Nats-TTL for a TTL other than NoTTL. It counts whole seconds, so the field takes at most 23 bytes.
func formatTTL(ttl index.TTL) string {
	if ttl == index.NeverExpires {
		return "never"
	}
	return strconv.FormatUint(uint64(ttl), 10) + "s"
}
