package mqttspec

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// standard lists the numbered statements of one standard, and accounts for those that no check names. The numbers are those of its
// appendix B, but for misprints there: 3.1.2.7 and 3-8.3-4 in 3.1.1, and 4.2.0-1 in version 5, which its chapter calls 4.2-1.
type standard struct {
	// sections has "SECTION-N" for a section whose statements are numbered 1 to N, and "SECTION-M..N" if they begin later.
	sections string
	named    func(check) string
	others   []group
}

// group is some statements with the reason why no check names them.
type group struct{ why, statements string }

// The reasons that both standards have.
const (
	byParser     = "checked in every check: the clients' parser fails on such a packet"
	ofClients    = "left out: they bind only clients"
	byConfig     = "need a configuration: TestMQTTPermissions and TestMQTTWithoutQoS2 of node/embedded"
	byWebSocket  = "need a WebSocket: TestMQTTOverWebSocket of transport/tcp and TestPahoClients of node/embedded"
	byEncoding   = "left out: two bytes of length cannot say more"
	byTransport  = "left out: TCP is such a transport, and the checks need nothing outside the standard"
	neverRefuses = "left out: they bind a server that lacks wildcards or retained messages"
)

var standards = map[string]standard{
	"3.1.1": {
		sections: `1.5.3-3 2.2.2-2 2.3.1-7 3.1.0-2 3.1.2-24 3.1.3-11 3.1.4-5 3.2.0-1 3.2.2-6 3.3.1-12 3.3.2-3 3.3.4-1 3.3.5-2 3.6.1-1 3.8.1-1
			3.8.3-4 3.8.4-6 3.9.3-2 3.10.1-1 3.10.3-2 3.10.4-6 3.12.4-1 3.14.1-1 3.14.4-3 4.1.0-2 4.3.1-1 4.3.2-2 4.3.3-2 4.4.0-1 4.5.0-2 4.6.0-6
			4.7.1-3 4.7.2-1 4.7.3-4 4.8.0-2 6.0.0-4 7.0.0-2 7.1.1-1 7.1.2-1`,
		named: func(c check) string { return c.v311 },
		others: []group{
			{byParser, "2.2.2-1 3.9.3-2"},
			{ofClients, "2.3.1-2 3.1.2-23 3.14.4-1 3.14.4-2 4.5.0-2 6.0.0-3 7.1.2-1"},
			{byConfig, "3.3.5-2"},
			{byWebSocket, "6.0.0-1 6.0.0-2 6.0.0-4"},
			{byEncoding, "4.7.3-3"},
			{byTransport, "7.0.0-2 7.1.1-1"},
			{"left out: it binds a server that connects to other MQTT servers", "7.0.0-1"},
			{neverRefuses, "3.8.3-2"},
			{"needs a fault: TestMQTTClientsSurviveFaults of sim/weirtest", "4.8.0-2"},
		},
	},
	"5": {
		sections: `1.5.4-3 1.5.5-1 1.5.7-1 2.1.3-1 2.2.1-2..6 2.2.2-1 3.1.0-2 3.1.2-30 3.1.3-12 3.1.4-6 3.2.0-2 3.2.2-22 3.3.1-13 3.3.2-20 3.3.4-10
			3.4.2-3 3.5.2-3 3.6.1-1 3.6.2-3 3.7.2-3 3.8.1-1 3.8.3-5 3.8.4-8 3.9.2-2 3.9.3-2 3.10.1-1 3.10.3-2 3.10.4-6 3.11.2-2 3.11.3-2 3.12.4-1
			3.14.0-1 3.14.1-1 3.14.2-4 3.14.4-3 3.15.1-1 3.15.2-3 4.1.0-2 4.2-1 4.3.1-1 4.3.2-5 4.3.3-13 4.4.0-2 4.5.0-2 4.6.0-6 4.7.0-1 4.7.1-2
			4.7.2-1 4.7.3-4 4.8.2-6 4.9.0-3 4.12.0-7 4.12.1-2 4.13.1-1 4.13.2-1 6.0.0-4`,
		named: func(c check) string { return c.v5 },
		others: []group{
			{byParser, "3.2.2-1 3.2.2-8 3.4.2-1 3.5.2-1 3.6.2-1 3.7.2-1 3.14.2-1 3.14.2-2"},
			{ofClients, `3.1.2-20 3.1.2-21 3.1.2-30 3.2.2-4 3.2.2-5 3.2.2-11 3.2.2-14 3.2.2-18 3.2.2-21 3.3.2-10 3.3.4-7 3.3.4-8 4.5.0-2 4.6.0-1 4.6.0-2
				4.6.0-3 4.6.0-4 4.12.0-3 4.12.1-1 6.0.0-3`},
			{byConfig, "3.2.2-9 3.2.2-10 3.2.2-12 4.3.3-9"},
			{byWebSocket, "6.0.0-1 6.0.0-2 6.0.0-4"},
			{byEncoding, "4.7.3-3"},
			{byTransport, "4.2-1"},
			{neverRefuses, "3.2.2-13"},
			{"left out: it binds a server that rejects a well-formed client id, and in this version Weir takes all", "3.1.3-8"},
			{"left out: Weir knows no authentication method, and so sends no AUTH", "3.15.2-1 3.15.2-2 3.15.2-3 4.12.0-2 4.12.0-5 4.12.1-2"},
		},
	},
}

func (s standard) statements() (all []string) {
	for section := range strings.FieldsSeq(s.sections) {
		name, numbers, _ := strings.Cut(section, "-")
		first, last := 1, 0
		if n, _ := fmt.Sscanf(numbers, "%d..%d", &first, &last); n == 1 {
			first, last = 1, first
		}
		for i := first; i <= last; i++ {
			all = append(all, fmt.Sprintf("%s-%d", name, i))
		}
	}
	return all
}

// TestEveryStatementIsAccountedFor prints the account with -v.
func TestEveryStatementIsAccountedFor(t *testing.T) {
	for version, s := range standards {
		all, checked := s.statements(), map[string]bool{}
		for _, c := range checks() {
			for statement := range strings.FieldsSeq(s.named(c)) {
				checked[statement] = true
			}
		}
		delete(checked, "-")
		t.Logf("MQTT %s: checks name %d of %d statements", version, len(checked), len(all))
		for _, g := range s.others {
			t.Logf("MQTT %s: %v: %s", version, strings.Fields(g.statements), g.why)
			for statement := range strings.FieldsSeq(g.statements) {
				if checked[statement] {
					t.Errorf("MQTT %s: %s is listed twice", version, statement)
				}
				checked[statement] = true
			}
		}
		for _, statement := range all {
			if !checked[statement] {
				t.Errorf("MQTT %s: %s is neither checked nor listed", version, statement)
			}
		}
		for statement := range checked {
			if !slices.Contains(all, statement) {
				t.Errorf("MQTT %s has no statement %s", version, statement)
			}
		}
	}
}
