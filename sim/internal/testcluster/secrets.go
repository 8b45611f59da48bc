package testcluster

import (
	"bytes"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// secrets keeps passwords and tokens out of the timeline, which ends up in the logs of builds. The timeline shows no login, but an
// application may put a secret into a message. It is safe for concurrent use.
type secrets struct {
	mu    sync.Mutex
	known []string // the longest first, because one may contain another
}

const (
	redacted = "[REDACTED]"
	// secretBytesMin is the shortest secret that is hidden. A shorter one occurs by chance, and the gaps would only give it away.
	secretBytesMin = 4
)

// secretField matches a field of JSON whose name says that its text is a secret. The text may have been cut short.
var secretField = regexp.MustCompile(`(?i)("\w*(?:pass|password|passwd|token|secret|jwt)"\s*:\s*")(?:[^"\\]|\\.)*`)

// add remembers the secrets of a user. One that equals the user's name hides nothing, because servers log the name.
func (s *secrets) add(user string, texts ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, text := range texts {
		if len(text) >= secretBytesMin && text != user && !slices.Contains(s.known, text) {
			s.known = append(s.known, text)
			slices.SortStableFunc(s.known, func(a, b string) int { return len(b) - len(a) })
		}
	}
}

// hide replaces the known secrets in a text.
func (s *secrets) hide(text string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, secret := range s.known {
		text = strings.ReplaceAll(text, secret, redacted)
	}
	return text
}

// beginning returns enough of a payload for any excerpt, without secrets. They must go before a payload is cut or quoted, which would leave
// parts that hide does not recognize.
func (s *secrets) beginning(payload []byte) []byte {
	text := string(payload[:s.cut(payload, 2*valueBytes)])
	// The fields come first, because a known secret such as "password" can also be the name of one.
	if strings.Contains(text, `"`) {
		text = secretField.ReplaceAllString(text, "${1}"+redacted)
	}
	return []byte(s.hide(text))
}

// cut returns where to cut a payload: at the given length, or at the end of a secret that reaches beyond it.
func (s *secrets) cut(payload []byte, length int) int {
	if len(payload) <= length {
		return len(payload)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, secret := range s.known {
		from, to := max(length-len(secret)+1, 0), min(length+len(secret)-1, len(payload))
		if at := bytes.Index(payload[from:to], []byte(secret)); at >= 0 {
			return from + at + len(secret)
		}
	}
	return length
}
