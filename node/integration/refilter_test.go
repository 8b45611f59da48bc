package integration

import "testing"

func TestAddedSubjectBeginsAfterTheLastDelivery(t *testing.T) {
	const config = `{"stream_name":"S","config":{"durable_name":"C","ack_policy":"explicit","filter_subjects":[`
	l := newLockstep(t, 1, "")
	l.fill(3, 2) // the subjects are s.0, s.1 and s.0
	reader := l.caller(0)
	reader.ask(createC, config+`"s.0"]}}`, `"created"`)
	reader.ask(nextC, "1", "<1>")
	reader.ask(nextC, `{"batch":1,"max_bytes":1}`, "Exceeds MaxBytes")

	reader.ask(createC, config+`"s.0","s.1"]}}`, `"num_pending":2`)
	reader.publish(nextC, reader.inbox, "2")
	l.run(1)
	reader.expectDeliveries("2/2 3/3")
}
