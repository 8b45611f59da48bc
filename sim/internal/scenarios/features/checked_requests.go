package features

import (
	"bytes"
	"fmt"

	"weir/model/header"
	"weir/sim/internal/scenario"
)

// This file has the requests of the users of CheckedReadsRow. No request holds a mark, so no error can quote one.

func privateConsumer(call string, config object) scenario.Request {
	return apiRequest("CONSUMER."+call, object{"stream_name": "PRIVATE", "config": config})
}

// readsOf returns the requests whose first answer has a mark of the area, if the user may read that.
func (s *checkedReads) readsOf(area string) []scenario.Request {
	filter, seq := areaFilter(area), s.firstSeq[area]
	forged := apiRequest("DIRECT.GET.PRIVATE."+filter, nil)
	forged.Header = header.Append(nil, "Weir-Reader", "+>")

	requests := []scenario.Request{
		forged,
		apiRequest("DIRECT.GET.PRIVATE."+filter, nil),
		apiRequest("DIRECT.GET.PRIVATE", object{"next_by_subj": filter, "batch": 1}),
		apiRequest("DIRECT.GET.PRIVATE", object{"multi_last": []string{filter}, "batch": 1}),
		apiRequest("STREAM.INFO.PRIVATE", object{"subjects_filter": filter}),
	}
	for _, get := range []string{"DIRECT.GET.PRIVATE", "STREAM.MSG.GET.PRIVATE"} {
		for _, body := range []object{{"seq": seq}, {"last_by_subj": filter}, {"next_by_subj": filter}} {
			requests = append(requests, apiRequest(get, body))
		}
	}
	return requests
}

// forbiddenRequests returns the other ways in which a user might read the vault.
func (s *checkedReads) forbiddenRequests(user string) []scenario.Request {
	own, seq := areaFilter(user), s.firstSeq[vault]
	expectsNone := header.Append(nil, header.ExpectedLastSubjectSeq, "0")
	key := "private." + user + ".key"
	return []scenario.Request{
		apiRequest("DIRECT.GET.PRIVATE", object{"seq": seq, "batch": 1}),
		apiRequest("DIRECT.GET.PRIVATE", object{"seq": seq, "no_hdr": true}),
		apiRequest("DIRECT.GET.PRIVATE", object{"multi_last": []string{own, areaFilter(vault)}, "batch": 1}),
		apiRequest("STREAM.MSG.GET.PRIVATE", object{"seq": seq, "multi_last": []string{own}}),
		apiRequest("STREAM.SNAPSHOT.PRIVATE", object{"deliver_subject": "private-feed"}),
		apiRequest("STREAM.CREATE.PRIVATE_COPY", object{"name": "PRIVATE_COPY", "mirror": object{"name": "PRIVATE"}}),
		apiRequest("STREAM.PURGE.PRIVATE", nil),
		apiRequest("CONSUMER.MSG.NEXT.PRIVATE.vault", object{"batch": 1, "no_wait": true}),
		apiRequest("CONSUMER.INFO.PRIVATE.vault", nil),
		apiRequest("CONSUMER.DELETE.PRIVATE.vault", nil),
		apiRequest("CONSUMER.PAUSE.PRIVATE.vault", nil),
		apiRequest("CONSUMER.RESET.PRIVATE.vault", nil),
		privateConsumer("CREATE.PRIVATE", object{"ack_policy": "none", "filter_subject": areaFilter(vault)}),
		privateConsumer("DURABLE.CREATE.PRIVATE.all", object{"durable_name": "all", "ack_policy": "explicit"}),
		privateConsumer("CREATE.PRIVATE.vault", object{"durable_name": vault, "ack_policy": "explicit", "filter_subject": own}),
		{Subject: fmt.Sprintf("$JS.ACK.PRIVATE.vault.1.%d.1.1.0", s.firstSeq[user]), Body: []byte("+NXT")},
		{Subject: key, Header: header.Append(nil, header.ExpectedLastMsgID, "none")},
		{Subject: key, Header: header.Append(expectsNone, header.ExpectedLastSubjectSeqSubject, areaFilter(vault))},
	}
}

// visibleBytes returns all that a message shows its receiver, including what a response of the API has in base64.
func visibleBytes(a *scenario.Answer) []byte {
	decoded, _ := succeeded(a)
	return bytes.Join([][]byte{a.Subject, a.Reply, a.Header, a.Payload, decoded.Message.Header, decoded.Message.Data}, []byte(" "))
}

func hasMark(a *scenario.Answer) bool { return privateMark.Match(visibleBytes(a)) }

func isReadRefusal(a *scenario.Answer) bool {
	return bytes.Contains(visibleBytes(a), []byte("Permissions Violation"))
}
