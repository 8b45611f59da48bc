package integration

import (
	"fmt"
	"strings"
	"testing"

	"weir/model/jsapi"
	"weir/node/event"
	"weir/node/jetstream"
)

// TestListsOfConfigurationsAreBounded sends each list at its bound, and with one element more.
func TestListsOfConfigurationsAreBounded(t *testing.T) {
	const stream, consumer = "STREAM.UPDATE.S", "CONSUMER.CREATE.S.c"
	const subjects, config = `{"name":"S","subjects":@}`, `{"stream_name":"S","config":{`
	for _, c := range []struct {
		name, to, body, element string
		most                    int
	}{
		{"subjects", stream, subjects, "s%d", jsapi.SubjectsMax},
		{"tokens", stream, subjects, "%d" + strings.Repeat(".a", 127), jsapi.SubjectTokensMax / 128},
		{"bytes", stream, subjects, "%01024d", jsapi.PatternBytesMax / 1024},
		{"tags", stream, `{"name":"S","placement":{"tags":@}}`, "%d", jsapi.ShortListMax},
		{"filters", consumer, config + `"filter_subjects":@}}`, "s.%d", jsapi.FiltersMax},
		{"groups", consumer, config + `"ack_policy":"explicit","priority_policy":"overflow","priority_groups":@}}`, "%d", jsapi.ShortListMax},
	} {
		r := newRig(t, nil)
		r.open(1, `"headers":true`)
		r.pub(1, "$JS.API.STREAM.CREATE.S", "", `{"name":"S","subjects":["s.>"]}`)
		r.send(1, "SUB in 1\r\n")
		for _, size := range []struct {
			n    int
			want string
		}{{c.most + 1, "can have at most"}, {c.most, `"created"`}} {
			r.pub(1, "$JS.API."+c.to, "in", strings.Replace(c.body, "@", list(size.n, c.element), 1))
			if got, _ := r.awaitAnswer(); !strings.Contains(got, size.want) {
				t.Errorf("%s, %d elements: %.200q", c.name, size.n, got)
			}
		}
	}
}

// awaitAnswer steps the server until client 1 has output, and counts the steps.
func (r *rig) awaitAnswer() (answer string, steps int) {
	for ; r.out[1].Len() == 0 && steps < 1000; steps++ {
		r.now.Mono += 10e6
		r.node.Step(event.Input{Kind: event.Woke})
		r.settle()
	}
	return r.read(1), steps
}

func TestRequestWithTooManyValuesIsNotDecoded(t *testing.T) {
	r := newRig(t, nil)
	r.open(1, `"headers":true`)
	r.send(1, "SUB in 1\r\n")
	r.pub(1, "$JS.API.STREAM.CREATE.S", "in", `{"name":"S","sources":[`+strings.Repeat("{},", jsapi.RequestValuesMax)+`{}]}`)
	if got, _ := r.awaitAnswer(); !strings.Contains(got, "strings and objects") {
		t.Errorf("got %.200q", got)
	}
}

// TestRequestsAroundTheirBoundInBytes covers each way in which a body is decoded.
func TestRequestsAroundTheirBoundInBytes(t *testing.T) {
	r := newRig(t, nil)
	r.open(1, `"headers":true`)
	r.send(1, "SUB in 1\r\n")
	for _, c := range []struct{ to, body, want string }{
		{"STREAM.CREATE.S", `{"name":"S","allow_direct":true}`, `"created"`},
		{"CONSUMER.CREATE.S.c", `{"stream_name":"S","config":{}}`, `"created"`},
		{"STREAM.INFO.S", `{}`, `"created"`},
		{"CONSUMER.UNPIN.S.c", `{}`, "group not specified"},
		{"CONSUMER.RESET.S.c", `{}`, `"reset_seq"`},
		{"CONSUMER.MSG.NEXT.S.c", `{"no_wait":true}`, "404"},
		{"DIRECT.GET.S", `{"seq":1}`, "404"},
	} {
		for more, want := range []string{c.want, "a request can have at most " + itoa(jsapi.RequestBytesMax) + " bytes"} {
			r.pub(1, "$JS.API."+c.to, "in", c.body+strings.Repeat(" ", jsapi.RequestBytesMax-len(c.body)+more))
			got, _ := r.awaitAnswer()
			if got == "PING\r\n" {
				got, _ = r.awaitAnswer()
			}
			if !strings.Contains(got, want) {
				t.Errorf("%s with %d bytes too many: %.200q", c.to, more, got)
			}
		}
	}
}

func TestRestoreMayListAnyNumberOfDeletedMessages(t *testing.T) {
	r := newRig(t, nil)
	r.open(1, `"headers":true`)
	r.send(1, "SUB in 1\r\n")
	deleted := strings.Repeat("1234567,", jsapi.RequestBytesMax/8)
	r.pub(1, "$JS.API.STREAM.RESTORE.S", "in", `{"config":{"name":"S"},"state":{"deleted":[`+deleted+`1]}}`)
	if got, _ := r.awaitAnswer(); !strings.Contains(got, `"deliver_subject":"$`) {
		t.Errorf("got %.200q", got)
	}
}

// TestConsumersAroundTheirBounds adds consumers one by one, past the default limit and the sizes of both kinds of pages.
func TestConsumersAroundTheirBounds(t *testing.T) {
	r := newRig(t, nil)
	r.open(1, `"headers":true`)
	r.send(1, "SUB in 1\r\n")
	ask := func(to, body string) string {
		r.pub(1, "$JS.API."+to, "in", body)
		answer, _ := r.awaitAnswer()
		return answer
	}
	ask("STREAM.CREATE.S", `{"name":"S"}`)
	for n := 1; n <= jsapi.NamesPageMax+1; n++ {
		create := func() string { return ask("CONSUMER.CREATE.S.consumer"+itoa(n), `{"stream_name":"S","config":{}}`) }
		if n == jsapi.ConsumersDefaultMax+1 {
			if got := create(); !strings.Contains(got, `"err_code":10026`) {
				t.Fatalf("consumer %d: %.200q", n, got)
			}
			ask("STREAM.UPDATE.S", `{"name":"S","max_consumers":2000}`)
		}
		if got := create(); !strings.Contains(got, `"created"`) {
			t.Fatalf("consumer %d: %.200q", n, got)
		}
		for _, page := range []struct {
			to, element string
			size        int
		}{{"LIST", `"stream_name"`, jsapi.ListPageMax}, {"NAMES", `"consumer`, jsapi.NamesPageMax}} {
			if n < page.size-1 || n > page.size+1 {
				continue
			}
			for _, offset := range []int{0, page.size} {
				got := strings.ReplaceAll(ask("CONSUMER."+page.to+".S", fmt.Sprintf(`{"offset":%d}`, offset)), `"consumers"`, "")
				if count := strings.Count(got, page.element); count != min(max(n-offset, 0), page.size) {
					t.Errorf("%s of %d consumers from %d has %d", page.to, n, offset, count)
				}
			}
		}
	}
}

// TestWaitingPullsAroundTheirDefaultBound sends pull requests to a consumer without messages until one is refused.
func TestWaitingPullsAroundTheirDefaultBound(t *testing.T) {
	r := newRig(t, nil)
	r.open(1, `"headers":true`)
	r.pub(1, "$JS.API.STREAM.CREATE.S", "", `{"name":"S"}`)
	r.pub(1, "$JS.API.CONSUMER.CREATE.S.c", "", `{"stream_name":"S","config":{}}`)
	r.send(1, "SUB in.* 1\r\n")
	for n := 1; n <= jetstream.WaitingDefaultMax+1; n++ {
		r.pub(1, "$JS.API.CONSUMER.MSG.NEXT.S.c", "in."+itoa(n), "1")
		if got := r.read(1); strings.Contains(got, "409 Exceeded MaxWaiting") != (n > jetstream.WaitingDefaultMax) {
			t.Fatalf("request %d: %q", n, got)
		}
	}
}
