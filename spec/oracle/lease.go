package oracle

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"weir/model/jsapi"
	"weir/model/rules"
)

// keepsTTL reports whether updates inherit TTLs. The option has no effect in a configuration that does not support it.
func (s *Stream) keepsTTL() bool {
	c := s.Config
	supported := c.AllowMsgTTL && c.MaxMsgsPerSubject == 1 && c.Mirror == nil && !c.AllowMsgCounter
	return supported && c.Metadata["weir.keep_ttl"] == "true" && s.Version.Has(rules.UpdatesKeepTTL)
}

// inherit gives a client's compare-and-set the TTL of the value that it replaces, in its header and in fields.
func (s *Stream) inherit(m *Message, fields map[string]string) {
	_, hasTTL := fields["Nats-TTL"]
	_, hasOperation := fields["KV-Operation"]
	if !s.keepsTTL() || hasTTL || hasOperation || m.isMarker() {
		return
	}

	tokens := strings.Split(m.Subject, ".")
	hasWildcard := slices.Contains(tokens, "*") || slices.Contains(tokens, ">")
	expectedSubject := cmp.Or(fields["Nats-Expected-Last-Subject-Sequence-Subject"], m.Subject)
	if hasWildcard || expectedSubject != m.Subject {
		return
	}

	old := s.LastBySubject(m.Subject)
	replaces := old != nil && fields["Nats-Expected-Last-Subject-Sequence"] == fmt.Sprint(old.Seq)
	if !replaces || old.Life == 0 || old.isMarker() {
		return
	}

	ttl := "never"
	if old.Life > 0 {
		ttl = fmt.Sprintf("%ds", min(old.Life, math.MaxUint32-1))
	}
	line := "Nats-TTL: " + ttl + "\r\n"
	m.Header = strings.TrimSuffix(m.Header, "\r\n") + line + "\r\n"
	m.inheritedBytes = len(line)
	fields["Nats-TTL"] = ttl
}

// checkLease refuses a compare-and-set of a value that max_age would remove before the end of its TTL.
func (s *Stream) checkLease(m Message, fields map[string]string) *jsapi.Error {
	_, hasOperation := fields["KV-Operation"]
	isLease := s.keepsTTL() && fields["Nats-Expected-Last-Subject-Sequence"] != "" && !hasOperation && !m.isMarker()
	seconds, valid := s.roundedLife(fields["Nats-TTL"])
	tooLong := valid && s.Config.MaxAge > 0 && min(seconds, math.MaxUint32-1) > int64(s.Config.MaxAge/time.Second)
	if isLease && tooLong && s.Version.Has(rules.LeasesFitMaxAge) {
		return jsapi.LeaseOutlastsMaxAge()
	}
	return nil
}

// isMarker reports whether a message neither passes its TTL on, nor leaves a marker when it expires.
func (m *Message) isMarker() bool { return m.expiringDelete || marksDeletion(m.Header) }
