package recording

import (
	"bytes"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/dustin/go-humanize/english"
)

// texts holds every text once.
type texts struct {
	list  []string
	index map[string]int
}

func newTexts() texts { return texts{[]string{""}, map[string]int{"": 0}} }

// add returns the index of a text for readers. Names and log lines can have any bytes, so those that a page cannot show are escaped.
func (t *texts) add(text string) int {
	if !isText(text) {
		quoted := strconv.Quote(text)
		text = strings.ReplaceAll(quoted[1:len(quoted)-1], `\"`, `"`)
	}
	return t.addVerbatim(text)
}

func (t *texts) addf(format string, args ...any) int { return t.add(fmt.Sprintf(format, args...)) }

// addVerbatim returns the index of a text that the page takes apart.
func (t *texts) addVerbatim(text string) int {
	if i, known := t.index[text]; known {
		return i
	}
	t.index[text] = len(t.list)
	t.list = append(t.list, text)
	return len(t.list) - 1
}

func isText(s string) bool { return utf8.ValidString(s) && !strings.ContainsFunc(s, unicode.IsControl) }

// lineMax bounds what is shown of a connection's bytes.
const lineMax = 80

// operation matches the beginning of an operation of the NATS protocol, between a server and a client or a leaf node.
var operation = regexp.MustCompile(`^(INFO|CONNECT|H?PUB|(UN)?SUB|[HLR]?MSG|[LR]S[+-]|PING|PONG|\+OK|-ERR)( |$)`)

// line describes bytes of a connection by their first operation, and the number of messages that follow. The network cuts bytes anywhere,
// and payloads and MQTT packets are binary, so other bytes are described by their number.
func line(data []byte) string {
	first, _, _ := bytes.Cut(data, []byte("\r\n"))
	text := strings.TrimSuffix(string(first[:min(len(first), lineMax)]), "\r")
	size := english.Plural(len(data), "byte", "")
	switch {
	case strings.TrimSpace(text) == "":
		text = size + ", beginning with a space or the end of a line"
	case !isText(text):
		text = size + " of binary data"
	case !operation.MatchString(text):
		text = fmt.Sprintf("%s, beginning with “%s”", size, text)
	}

	if more := bytes.Count(data, []byte("\r\nMSG ")) + bytes.Count(data, []byte("\r\nHMSG ")); more > 0 {
		text += " and " + english.Plural(more, "more message", "")
	}
	return text
}
