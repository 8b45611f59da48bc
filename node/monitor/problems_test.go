package monitor

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"weir/model/jsapi"
)

// troubled is a Source whose state a test changes.
type troubled struct {
	server   Server
	snapshot Snapshot
}

func (s *troubled) Server() Server         { return s.server }
func (s *troubled) Snapshot(Want) Snapshot { return s.snapshot }

func kindsOf(all []Problem) (kinds []ProblemKind) {
	for _, p := range all {
		kinds = append(kinds, p.Kind)
	}
	return kinds
}

func TestProblemsHaveWhatAHealthReasonHides(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	s := &troubled{
		server: Server{Name: "n1", Certificates: func() []Certificate {
			return []Certificate{
				{Use: "clients", NotAfter: now.Add(-time.Second)},
				{Use: "routes", NotAfter: now.Add(time.Hour)},
				{Use: "MQTT", NotAfter: now.Add(certificateNotice + 1)},
			}
		}},
		snapshot: Snapshot{
			NowNanos: now.UnixNano(), JetStream: &JetStream{Stall: "no answer; check the volume", Recovering: 1},
			Cluster: &Cluster{Meta: &MetaGroup{}, Clock: "it is off; correct it"},
		},
	}

	want := []ProblemKind{ProblemDiskStalled, ProblemCertificateExpired, ProblemNoLeader, ProblemClock, ProblemCertificateExpiring}
	if all := Problems(s); !slices.Equal(kindsOf(all), want) || all[0].Remedy != "Check the volume." {
		t.Errorf("got %+v, want %v", all, want)
	}
}

func TestServerWithoutACatalogSaysWhatItWaitsFor(t *testing.T) {
	const awaited = "a second server with JetStream to connect"
	s := &troubled{snapshot: Snapshot{JetStream: &JetStream{}, Cluster: &Cluster{Meta: &MetaGroup{Awaited: awaited}}}}
	if all := Problems(s); len(all) != 1 || !strings.HasSuffix(all[0].What, "is waiting for "+awaited) {
		t.Errorf("got %+v", all)
	}
}

func TestAServerWaitsOnlyIfNoFaultIsItsOwn(t *testing.T) {
	leaderless := Stream{Behind: "no leader; start the others", BehindKind: ProblemNoLeader}
	for _, c := range []struct {
		streams []Stream
		want    Health
	}{
		{nil, Health{}},
		{[]Stream{leaderless}, Health{Reason: "JetStream stream 'A > ' is not current: no leader", Waiting: true}},
		{[]Stream{leaderless, {Damage: "block 1"}}, Health{Reason: "JetStream stream 'A > ' has damaged data: block 1"}},
	} {
		s := &troubled{snapshot: Snapshot{JetStream: &JetStream{Accounts: []Account{{Name: "A", Streams: c.streams}}}}}
		if got := CheckHealth(s); got != c.want {
			t.Errorf("got %+v, want %+v", got, c.want)
		}
	}
}

func TestARemedyLeadsToItsRunbook(t *testing.T) {
	p := Explained(ProblemDamaged, "A", "S", "message 7 is damaged; restore the stream")
	if want := "Restore the stream. See weir help corruption."; p.Remedy != want {
		t.Errorf("got %q, want %q", p.Remedy, want)
	}

	// An ordinary election must not send the operator to a forced recovery.
	if p := Explained(ProblemNoLeader, "A", "S", "group leader unknown"); strings.Contains(p.Remedy, "lost-majority") {
		t.Errorf("during an election: %q", p.Remedy)
	}
}

func TestAProblemKeepsItsBeginningUntilItEnds(t *testing.T) {
	s := &troubled{server: Server{Backdate: new(Onsets).Backdate}}
	var since []jsapi.Time
	for i, closing := range []bool{true, true, false, true} {
		s.snapshot.NowNanos, s.server.Closing = int64(i+1), closing
		for _, p := range Problems(s) {
			since = append(since, p.Since)
		}
	}
	if !slices.Equal(since, []jsapi.Time{1, 1, 4}) {
		t.Errorf("since: %d", since)
	}
}

func TestManyProblemsOfOneKindHideNoOther(t *testing.T) {
	all := []Problem{{Kind: ProblemClock}}
	for i := range 1000 {
		all = append(all, Problem{Kind: ProblemLost, Stream: fmt.Sprint(i)})
	}
	first, omitted := FirstProblems(MergeProblems(all, all), 3)
	if !slices.Equal(kindsOf(first), []ProblemKind{ProblemLost, ProblemLost, ProblemClock}) || omitted != 998 {
		t.Errorf("got %+v and %d more", first, omitted)
	}
}

func TestNamesInProblemsStayBoundedText(t *testing.T) {
	long := strings.Repeat("é", problemBytesMax)
	p := Problems(&troubled{snapshot: Snapshot{Problems: []Problem{{Kind: ProblemMQTTDrops, Session: long, Command: long}}}})[0]
	if len(p.About) > problemBytesMax || !utf8.ValidString(p.About) || p.Command != "" {
		t.Errorf("got %+v", p)
	}

	if got, want := ShellCommand("nats", "ORDERS", "-f", "a$(b)'c", ""), `nats -- ORDERS -f 'a$(b)'\''c' ''`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestTheCautiousRemedyWinsAMerge(t *testing.T) {
	remove := Problem{Kind: ProblemServerDown, Server: "n3", Since: 1, Remedy: "peer-remove"}
	keep := Problem{Kind: ProblemServerDown, Server: "n3", Since: 2, Remedy: "Keep it: " + LastCopyWarning}

	for _, list := range [][]Problem{{remove, keep}, {keep, remove}} {
		if all := MergeProblems(list); len(all) != 1 || all[0].Remedy != keep.Remedy || all[0].Since != 1 {
			t.Errorf("got %+v", all)
		}
	}
}

func TestTheNoticeOfACertificateFollowsItsLife(t *testing.T) {
	const day = 24 * time.Hour
	issued := time.Unix(1_800_000_000, 0)
	s := Server{Certificates: func() []Certificate { return []Certificate{{NotBefore: issued, NotAfter: issued.Add(6 * day)}} }}

	for age, want := range map[time.Duration][]ProblemKind{
		-day: {ProblemCertificateExpired}, 0: nil, 4 * day: nil, 5 * day: {ProblemCertificateExpiring}, 7 * day: {ProblemCertificateExpired},
	} {
		if got := kindsOf(s.certificateProblems(issued.Add(age))); !slices.Equal(got, want) {
			t.Errorf("after %v: got %v, want %v", age, got, want)
		}
	}
}
