package consumer

import (
	"slices"
	"testing"

	"weir/model/header"
	"weir/model/jsapi"
)

// headerWith returns a header block with the given names and values, which alternate.
func headerWith(fields ...string) []byte {
	hdr := header.AppendStart(nil)
	for field := range slices.Chunk(fields, 2) {
		hdr = header.AppendField(hdr, field[0], field[1])
	}
	return header.AppendEnd(hdr)
}

func TestRetryKeepsTheClientsFieldsAndItsFirstID(t *testing.T) {
	const earlierRetry = retryIDPrefix + "DEAD-1-2"
	for _, c := range []struct {
		name         string
		letter, want []string
	}{
		{
			name:   "a first failure",
			letter: []string{header.DeadLetterMsgID, "order-1", "Color", "red"}, want: []string{header.OriginalMsgID, "order-1", "Color", "red"},
		},
		{
			name:   "a retry that has failed again",
			letter: []string{header.DeadLetterMsgID, earlierRetry, header.OriginalMsgID, "order-1"}, want: []string{header.OriginalMsgID, "order-1"},
		},
		{name: "a retry without an ID that has failed again", letter: []string{header.DeadLetterMsgID, earlierRetry}},
		{
			name:   "the client has set the field for the first ID, and no ID",
			letter: []string{header.OriginalMsgID, "mine"}, want: []string{header.OriginalMsgID, "mine"},
		},
		{
			name:   "an instruction to the server",
			letter: []string{"Nats-Rollup", "all", "Color", "red"}, want: []string{"Color", "red"},
		},
	} {
		want := headerWith(append([]string{header.MsgID, retryIDPrefix + "DEAD-7-9"}, c.want...)...)
		if got := RetryHeader(headerWith(c.letter...), "DEAD", 7, 9); string(got) != string(want) {
			t.Errorf("%s: the retry has the header %q, want %q", c.name, got, want)
		}
	}
}

func TestLetterThatASourceHasCopiedCountsAsMoved(t *testing.T) {
	own := []string{header.DeadLetterSubject, "jobs.a", "Color", "red"}
	if LetterWasMoved(headerWith(own...)) {
		t.Error("a dead letter as its consumer has written it counts as moved")
	}
	if !LetterWasMoved(headerWith(append(own, "Nats-Stream-Source", "S 1 > >")...)) {
		t.Error("a copied dead letter does not count as moved")
	}
}

func TestStreamStoresARetryOnlyOnASubjectThatBelongsInIt(t *testing.T) {
	capturing := jsapi.StreamConfig{Subjects: []string{"jobs.>", "dead.>"}}
	sourcing := jsapi.StreamConfig{Sources: []*jsapi.StreamSource{{Name: "O"}}}
	mirror := jsapi.StreamConfig{Mirror: &jsapi.StreamSource{Name: "O"}}
	consumers := []*jsapi.ConsumerConfig{{FilterSubject: "copied.>", Metadata: map[string]string{jsapi.MetadataDeadLetter: "dead.c"}}}

	for _, c := range []struct {
		name               string
		stream             jsapi.StreamConfig
		storedOn, original string
		want               bool
	}{
		{"a subject of the stream", capturing, "dead.other", "jobs.a", true},
		{"a subject that the consumer reads", capturing, "dead.c", "copied.a", true},
		{"a subject that only another consumer reads", capturing, "dead.other", "copied.a", false},
		{"a foreign subject", capturing, "dead.c", "payments.a", false},
		{"a wildcard", capturing, "dead.c", "jobs.*", false},
		{"a stream without subjects", sourcing, "dead.c", "payments.a", false},
		{"a mirror", mirror, "dead.c", "copied.a", false},
	} {
		if got := StoresRetry(&c.stream, consumers, c.storedOn, c.original); got != c.want {
			t.Errorf("%s: the retry is stored: %t", c.name, got)
		}
	}
}
