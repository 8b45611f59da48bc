package oracle

import (
	"encoding/json"
	"fmt"
	"math/big"
	"slices"
	"strings"

	"weir/model/jsapi"
)

// checkIncrement checks the increment of a publisher.
func (s *Stream) checkIncrement(m Message, fields map[string]string) *jsapi.Error {
	incr := fields["Nats-Incr"]
	if incr == "" {
		return nil
	}
	if _, ok := new(big.Int).SetString(incr, 10); !ok {
		return jsapi.CodeMessageIncrInvalid.Err()
	}
	if !s.Config.AllowMsgCounter {
		return jsapi.CodeMessageIncrDisabled.Err()
	}
	if m.Payload != "" {
		return jsapi.CodeMessageIncrPayload.Err()
	}
	for name, value := range fields { // order-free: one is enough
		if value != "" && (name == "Nats-Rollup" || strings.HasPrefix(name, "Nats-Expected-")) {
			return jsapi.CodeMessageIncrInvalid.Err()
		}
	}
	return nil
}

// total reads the payload of a counter.
func total(payload string) (*big.Int, bool) {
	var value struct{ Val string }
	if json.Unmarshal([]byte(payload), &value) != nil {
		return nil, false
	}
	return new(big.Int).SetString(value.Val, 10)
}

// count replaces the payload of a counter message with the new total of its subject. before holds the preceding messages.
func (s *Stream) count(m *Message, fields map[string]string, before []Message) *jsapi.Error {
	return s.countFrom(followed{}, false, m, fields, before)
}

// countFrom is count for a message that may come from a source. Its contribution replaces the previous one of the same era. recounts
// is set for an origin with sources of its own, which has counted the same additions in each of its eras.
func (s *Stream) countFrom(from followed, recounts bool, m *Message, fields map[string]string, before []Message) *jsapi.Error {
	if !s.Config.AllowMsgCounter {
		return nil
	}
	incr, ok := new(big.Int).SetString(fields["Nats-Incr"], 10)
	if !ok {
		return jsapi.CodeMessageIncrMissing.Err()
	}
	sum, sources := new(big.Int), map[string]map[string]string{}
	for i := len(before) - 1; i >= 0; i-- {
		if before[i].Subject != m.Subject {
			continue
		}
		last, ok := total(before[i].Payload)
		if !ok {
			return jsapi.CodeMessageCounterBroken.Err()
		}
		sum = last
		if text := parseFields(before[i].Header)["Nats-Counter-Sources"]; text != "" && json.Unmarshal([]byte(text), &sources) != nil {
			return jsapi.CodeMessageCounterBroken.Err()
		}
		break
	}
	if origin := strings.Split(fields["Nats-Stream-Source"], " "); origin[0] != "" {
		for len(origin) < 5 { // older servers do not name the original subject
			origin = append(origin, m.Subject)
		}
		now, ok := total(m.Payload)
		if !ok {
			return jsapi.CodeMessageCounterBroken.Err()
		}
		incr = new(big.Int).Set(now)
		for era := range max(len(from.founders), 1) {
			name := strings.TrimSuffix(fmt.Sprint(origin[0], ".", era), ".0")
			replaced := era == from.era || recounts && from.era > 0
			if last, ok := new(big.Int).SetString(sources[name][origin[4]], 10); ok && replaced {
				incr.Sub(incr, last)
			}
			if replaced || era < from.oldestEra() {
				delete(sources[name], origin[4])
			}
			if era == from.era && sources[name] == nil {
				sources[name] = map[string]string{}
			}
			if era == from.era {
				sources[name][origin[4]] = now.String()
			}
			if len(sources[name]) == 0 {
				delete(sources, name)
			}
		}
		m.Header = withField(m.Header, "Nats-Incr", incr.String())
	}
	m.Header = withField(m.Header, "Nats-Counter-Sources", "")
	if len(sources) > 0 {
		text, err := json.Marshal(sources)
		if err != nil {
			return jsapi.CodeMessageCounterBroken.Err()
		}
		m.Header = withField(m.Header, "Nats-Counter-Sources", string(text))
	}
	m.Payload = `{"val":"` + sum.Add(sum, incr).String() + `"}`
	if limit := int(s.Config.MaxMsgSize); limit >= 0 && len(m.Header)+len(m.Payload) > limit {
		return jsapi.CodeStreamMessageExceedsMaximum.Err()
	}
	return nil
}

// withField returns a header in which a field has a value, as the last one; "" removes it.
func withField(header, name, value string) string {
	lines := strings.Split(strings.TrimSuffix(header, "\r\n\r\n"), "\r\n")
	lines = slices.DeleteFunc(lines, func(line string) bool { return strings.HasPrefix(line, name+":") })
	if value != "" {
		lines = append(lines, name+": "+value)
	}
	return strings.Join(lines, "\r\n") + "\r\n\r\n"
}
