package testcluster

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"weir/model/header"
	"weir/model/jsapi"
)

// wording says what NATS messages mean to an application, as in "get STOCK sock", in place of their subjects and headers.
type wording struct{ secrets *secrets }

// natsMessage is a message between a NATS client and a server, in either direction.
type natsMessage struct {
	subject, reply  string
	header, payload []byte
}

// field returns the value of a header field, or "".
func (m natsMessage) field(name string) string {
	_, rest, _ := bytes.Cut(m.header, []byte("\r\n"+name+":"))
	value, _, _ := bytes.Cut(rest, []byte("\r\n"))
	return string(bytes.TrimSpace(value))
}

// status returns the code and the description of a status, such as "404 No Messages", or "" for any other message.
func (m natsMessage) status() string {
	line, _, _ := bytes.Cut(m.header, []byte("\r\n"))
	return string(bytes.TrimSpace(bytes.TrimPrefix(line, []byte("NATS/1.0"))))
}

// The timeline shows this much of a payload, and less of a binary one, whose bytes take four characters each.
const valueBytes, binaryBytes = 100, 16

// value returns the beginning of a payload. JSON stays as it is, and everything else is quoted.
func (w wording) value(payload []byte) string {
	text, more := string(w.secrets.beginning(payload)), ""
	if len(text) > valueBytes || len(payload) > 2*valueBytes {
		text, more = text[:min(len(text), valueBytes)], "..."
	}
	if strings.ContainsRune(text, 0) && len(text) > binaryBytes {
		text, more = text[:binaryBytes], "..."
	}
	if strings.HasPrefix(text, "{") && isPrintable(text) {
		return text + more
	}
	return strconv.Quote(text) + more
}

func isPrintable(text string) bool {
	return utf8.ValidString(text) && !strings.ContainsFunc(text, func(r rune) bool { return !strconv.IsPrint(r) })
}

//go:generate go tool stringer -type=requestKind -output=enum_string.go

// requestKind decides how the answer to a request is read.
type requestKind uint8

const (
	otherRequest requestKind = iota // a publish, or a request to a service
	ackRequest
	apiRequest
	keyWrite
	keyRead
	messageRead
)

// apiWords names the common requests of the JetStream API by the beginnings of their subjects.
var apiWords = [...]struct{ prefix, words string }{
	{"STREAM.CREATE.", "create stream"}, {"STREAM.UPDATE.", "update stream"}, {"STREAM.DELETE.", "delete stream"},
	{"STREAM.INFO.", "look up stream"}, {"STREAM.PURGE.", "purge stream"}, {"STREAM.MSG.DELETE.", "delete a message of"},
	{"CONSUMER.CREATE.", "create consumer"}, {"CONSUMER.DURABLE.CREATE.", "create consumer"}, {"CONSUMER.DELETE.", "delete consumer"},
	{"CONSUMER.INFO.", "look up consumer"},
}

// apiCalls begin what follows the prefix in a subject of the JetStream API.
var apiCalls = [...]string{"STREAM.", "CONSUMER.", "DIRECT.GET.", "$KV."}

// cutAPI returns what follows the prefix of the JetStream API in a subject, or else the whole subject. The prefix is $JS.API or
// $JS.DOMAIN.API, or any other under which an account has imported the API.
func cutAPI(subject string) (rest string, found bool) {
	prefix, rest, found := strings.Cut(subject, ".API.")
	if found && (prefix == "$JS" || strings.HasPrefix(prefix, "$JS.") && strings.Count(prefix, ".") == 1) {
		return rest, true
	}
	// Other subjects that begin with "$" are the server's, such as its advisories, or are keys and objects, whose names users choose.
	if strings.HasPrefix(subject, "$") {
		return subject, false
	}
	for _, call := range apiCalls {
		if at := strings.Index(subject, call); at > 0 && subject[at-1] == '.' && isAPICall(subject[at:]) {
			return subject[at:], true
		}
	}
	return subject, false
}

// isAPICall tells the calls that applications commonly make from subjects that merely have a token such as "STREAM".
func isAPICall(rest string) bool {
	for _, api := range apiWords {
		if strings.HasPrefix(rest, api.prefix) {
			return true
		}
	}
	_, isRead := cutRead(rest)
	return isRead || strings.HasPrefix(rest, pullPrefix) || strings.HasPrefix(rest, "$KV.")
}

// pullPrefix begins the call of a pull request.
const pullPrefix = "CONSUMER.MSG.NEXT."

// cutRead returns the stream, perhaps followed by a subject, if a call of the API reads stored messages.
func cutRead(call string) (target string, found bool) {
	if target, found = strings.CutPrefix(call, "DIRECT.GET."); found {
		return target, true
	}
	return strings.CutPrefix(call, "STREAM.MSG.GET.")
}

// storedRead is what a client asks for when it reads stored messages.
type storedRead struct {
	stream string
	Seq    uint64
	Last   string `json:"last_by_subj"`
	Next   string `json:"next_by_subj"`
}

// parseRead takes a result of cutRead, and the payload of the request.
func parseRead(target string, payload []byte) (get storedRead) {
	_ = json.Unmarshal(payload, &get) // the server's answer says what is wrong
	stream, subject, _ := strings.Cut(target, ".")
	get.stream, get.Last = stream, cmp.Or(subject, get.Last)
	return get
}

// cutKey returns "BUCKET KEY" for the subject of a key.
func cutKey(subject string) (key string, found bool) {
	rest, found := strings.CutPrefix(subject, "$KV.")
	return strings.Replace(rest, ".", " ", 1), found
}

// requestWords describes what a client publishes. It returns "" for pull requests and flow control, which say nothing about the application.
func (w wording) requestWords(m natsMessage) (string, requestKind) {
	if acked, ok := jsapi.ParseAckReply(m.subject); ok {
		return fmt.Sprintf("%s %s %d", ackName(m.payload), acked.Stream, acked.StreamSeq), ackRequest
	}
	subject, isAPI := cutAPI(m.subject)
	key, isKey := cutKey(subject)
	switch {
	case isAPI && strings.HasPrefix(subject, pullPrefix), strings.HasPrefix(subject, "$JS.FC."):
		return "", otherRequest
	case isKey:
		return w.keyWriteWords(key, m) + headerWords(m, "Nats-Expected-Last-Subject-Sequence"), keyWrite
	case isAPI:
		return w.apiRequestWords(subject, m)
	case strings.HasPrefix(subject, "_INBOX."):
		return "reply " + w.value(m.payload), otherRequest
	}

	return fmt.Sprintf("publish %s to %s%s", w.value(m.payload), subject, headerWords(m, "")), otherRequest
}

// headerWords describes the headers that decide whether a write is stored, except for one.
func headerWords(m natsMessage, except string) (words string) {
	for _, h := range [...]struct{ field, words string }{
		{"Nats-Msg-Id", "with ID"}, {"Nats-Expected-Last-Sequence", "if the stream ends at"},
		{"Nats-Expected-Last-Subject-Sequence", "if the subject ends at"}, {"Nats-Expected-Last-Msg-Id", "if the last ID is"},
		{"Nats-Batch-Id", "in batch"},
	} {
		if value := m.field(h.field); value != "" && h.field != except {
			words += fmt.Sprintf(", %s %s", h.words, value)
		}
	}
	for name, value := range header.Fields(m.header) {
		if string(name) != header.Once {
			continue
		}
		ack, label := header.CutOnce(value)
		input := strconv.Quote(string(ack))
		if stored, ok := jsapi.ParseAckReply(string(ack)); ok {
			input = fmt.Sprintf("%s %d", stored.Stream, stored.StreamSeq)
		}
		words += strings.TrimSuffix(fmt.Sprintf(", with %s for %s %s", header.Once, input, label), " ")
	}
	return words
}

func (w wording) keyWriteWords(key string, m natsMessage) string {
	condition := "unconditional"
	switch revision := m.field("Nats-Expected-Last-Subject-Sequence"); revision {
	case "":
	case "0":
		condition = "if it does not exist"
	default:
		condition = "if at revision " + revision
	}
	switch m.field("KV-Operation") {
	case "DEL":
		return fmt.Sprintf("delete %s, %s", key, condition)
	case "PURGE":
		return fmt.Sprintf("purge %s, %s", key, condition)
	}
	return fmt.Sprintf("put %s = %s, %s", key, w.value(m.payload), condition)
}

func (w wording) apiRequestWords(subject string, m natsMessage) (string, requestKind) {
	if target, ok := cutRead(subject); ok {
		return w.readWords(parseRead(target, m.payload), m)
	}
	for _, api := range apiWords {
		if target, ok := strings.CutPrefix(subject, api.prefix); ok {
			names := strings.SplitN(target, ".", 3) // the stream, the consumer, and its filter
			return api.words + " " + strings.Join(names[:min(len(names), 2)], " "), apiRequest
		}
	}
	return "request " + m.subject, apiRequest
}

// readWords describes a read of a stored message.
func (w wording) readWords(get storedRead, m natsMessage) (string, requestKind) {
	stream, subject := get.stream, get.Last
	if key, ok := cutKey(subject); ok {
		return "get " + key, keyRead
	}
	switch {
	case subject != "":
		return fmt.Sprintf("get the last message of %s on %s", stream, subject), messageRead
	case get.Next != "":
		return fmt.Sprintf("get the next message of %s on %s from %d", stream, get.Next, get.Seq), messageRead
	case get.Seq > 0:
		return fmt.Sprintf("get message %d of %s", get.Seq, stream), messageRead
	}
	return fmt.Sprintf("get messages of %s by %s", stream, w.value(m.payload)), messageRead
}

// answerWords describes the answer to a request, and reports whether it is an error. That something does not exist is no error of a read.
func (w wording) answerWords(kind requestKind, m natsMessage) (words string, failed bool) {
	isRead := kind == keyRead || kind == messageRead
	switch status := m.status(); {
	case strings.HasPrefix(status, "503"):
		return "no responders", true
	case strings.HasPrefix(status, "404") && isRead:
		return "not found", false
	case status != "":
		return "status " + status, true
	case isRead && m.field("Nats-Sequence") != "":
		m.subject = m.field("Nats-Subject")
		return w.storedWords(kind, m.field("Nats-Sequence"), m), false
	}

	var answer struct {
		Error *struct {
			Code        int
			Description string
		}
		Stream    string
		Seq       uint64
		Duplicate bool
		Message   *struct {
			Subject    string
			Seq        uint64
			Hdrs, Data []byte
		}
	}
	_ = json.Unmarshal(m.payload, &answer) // a service may answer with anything
	switch stored := answer.Message; {
	case answer.Error != nil && answer.Error.Code == 404 && isRead:
		return "not found", false
	case answer.Error != nil && answer.Error.Description != "":
		return "refused: " + answer.Error.Description, true
	case isRead && stored != nil:
		return w.storedWords(kind, fmt.Sprint(stored.Seq), natsMessage{subject: stored.Subject, header: stored.Hdrs, payload: stored.Data}), false
	case kind == apiRequest, kind == ackRequest:
		return "ok", false
	case answer.Stream == "" || answer.Seq == 0:
		return "answer " + w.value(m.payload), false
	case answer.Duplicate:
		return fmt.Sprintf("duplicate of %s %d", answer.Stream, answer.Seq), false
	case kind == keyWrite:
		return fmt.Sprint("revision ", answer.Seq), false
	}
	return fmt.Sprintf("stored as %s %d", answer.Stream, answer.Seq), false
}

// storedWords describes a message that was read from a stream.
func (w wording) storedWords(kind requestKind, seq string, m natsMessage) string {
	switch {
	case kind != keyRead:
		return fmt.Sprintf("message %s on %s, %s", seq, m.subject, w.value(m.payload))
	case m.field("KV-Operation") != "" || m.field("Nats-Marker-Reason") != "":
		return fmt.Sprintf("revision %s, deleted", seq)
	}
	return fmt.Sprintf("revision %s, %s", seq, w.value(m.payload))
}

// deliveryWords describes a message that answers no request, and reports whether it is a redelivery. It returns "" for heartbeats, and for
// the ordinary ends of a pull request.
func (w wording) deliveryWords(m natsMessage) (words string, again bool) {
	if status := m.status(); status != "" {
		switch code, _, _ := strings.Cut(status, " "); code {
		case "100", "404", "408":
			return "", false
		}
		return "receive status " + status, false
	}

	stored, isStored := jsapi.ParseAckReply(m.reply)
	if !isStored {
		return fmt.Sprintf("receive %s on %s", w.value(m.payload), m.subject), false
	}
	if key, ok := cutKey(m.subject); ok {
		return fmt.Sprintf("watch %s: %s", key, w.storedWords(keyRead, fmt.Sprint(stored.StreamSeq), m)), false
	}
	words = fmt.Sprintf("receive %s %d from consumer %s", stored.Stream, stored.StreamSeq, stored.Consumer)
	if stored.Delivered > 1 {
		words += fmt.Sprintf(", delivery %d", stored.Delivered)
	}
	return fmt.Sprintf("%s: %s on %s", words, w.value(m.payload), m.subject), stored.Delivered > 1
}
