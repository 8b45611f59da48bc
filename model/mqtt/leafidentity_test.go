package mqtt

import (
	"fmt"
	"testing"

	"weir/model/marks"
	"weir/model/mqtt/internal/codec"
	"weir/model/rules"
	"weir/spec/ident"
)

// siteLogin returns the login of the site shop, after some changes.
func siteLogin(changes ...func(*LeafLogin)) *LeafLogin {
	l := &LeafLogin{
		Name: "shop", MessageOrigin: FromLeafNode, WantsEverything: true,
		Identity: LeafIdentity{User: 1, Account: 1, Directory: 1, Domain: "shop", HasConfiguredName: true, History: NewLinkHistory(4, []string{"a", "b"})},
	}
	for _, change := range changes {
		change(l)
	}
	l.SystemHash = codec.Hash(l.Identity.User, l.Identity.Account, l.Identity.Directory)
	return l
}

func openSite(conn ident.Conn, login *LeafLogin) Op {
	return Op{Kind: OpenLeaf, Conn: conn, Leaf: &LeafArgs{Login: login}}
}

func newName(l *LeafLogin)      { l.Name = "other" }
func noName(l *LeafLogin)       { l.Identity.HasConfiguredName = false }
func newDomain(l *LeafLogin)    { l.Identity.Domain = "other" }
func newUser(l *LeafLogin)      { l.Identity.User = 2 }
func noUser(l *LeafLogin)       { l.Identity.User = 0 }
func newAccount(l *LeafLogin)   { l.Identity.Account = 2 }
func newDirectory(l *LeafLogin) { l.Identity.Directory = 2 }
func noQueues(l *LeafLogin)     { l.Identity.Directory = 0 }
func fromBackup(l *LeafLogin)   { l.Identity.Restored = true }

// running gives a site a count of earlier links, and the ids of its servers.
func running(earlierLinks uint64, serverIDs ...string) func(*LeafLogin) {
	return func(l *LeafLogin) { l.Identity.History = NewLinkHistory(earlierLinks, serverIDs) }
}

func allowing(patterns ...string) func(*LeafLogin) {
	return func(l *LeafLogin) { l.Permissions = LeafPermissions{HasAllowList: true, Allow: patterns} }
}

func TestWhichSiteGetsAQueue(t *testing.T) {
	type changes = []func(*LeafLogin)
	for name, test := range map[string]struct {
		first, second changes
		// whileLinked and whileAway say whether the second login finds the queue of the first.
		whileLinked, whileAway bool
	}{
		"the same site":                    {whileLinked: true, whileAway: true},
		"a new domain":                     {second: changes{newDomain}, whileLinked: true, whileAway: true},
		"a restart without a name":         {first: changes{noName}, second: changes{noName, newName}, whileLinked: true, whileAway: true},
		"a new name":                       {second: changes{newName}, whileAway: true},
		"a clone with its own domain":      {second: changes{newName, newDomain}},
		"a clone that has had more links":  {second: changes{newName, newDomain, running(9, "c")}},
		"a clone with one more link":       {second: changes{newName, newDomain, running(5, "c")}},
		"another account of the site":      {second: changes{newAccount}},
		"a new user with the same rules":   {second: changes{newUser}, whileLinked: true, whileAway: true},
		"a new user who may read all":      {second: changes{newUser, allowing("cmd.>", "$MQTT.>")}, whileLinked: true, whileAway: true},
		"a new user who may read a part":   {second: changes{newUser, allowing("cmd.a", "$MQTT.>")}},
		"a new user who may get no queue":  {second: changes{newUser, allowing("cmd.>")}},
		"a new user at another server":     {second: changes{newUser, running(0, "c", "b")}, whileLinked: true, whileAway: true},
		"a new user after a restart":       {second: changes{newUser, running(5, "c")}, whileAway: true},
		"a clone with a new user":          {second: changes{newUser, running(4, "c")}},
		"a clone of an unlinked disk":      {first: changes{running(0, "a")}, second: changes{newUser, running(0, "c")}},
		"a new user of Weir 0.14.0":        {first: changes{running(0)}, second: changes{newUser, running(0)}},
		"a clone of Weir 0.14.0":           {first: changes{running(0)}, second: changes{newUser, running(5, "c")}},
		"a nameless clone with a new user": {first: changes{noName}, second: changes{noName, newUser}},
		"a namesake with its own domain":   {second: changes{newUser, newDomain}},
		"a callout":                        {first: changes{noUser, noName}, second: changes{noUser, noName}, whileLinked: true, whileAway: true},
		"a stranger behind a callout":      {first: changes{noUser}, second: changes{noUser, allowing("other")}},
		"a restore behind a callout":       {first: changes{noUser}, second: changes{noUser, newDirectory, fromBackup}},
		"a new user and a new name":        {second: changes{newUser, newName}},
		"an empty disk":                    {second: changes{newDirectory}},
		"a restore":                        {second: changes{newDirectory, fromBackup}, whileAway: true},
		"a restore under a new name":       {second: changes{newDirectory, fromBackup, newName}},
		"a restore in another domain":      {second: changes{newDirectory, fromBackup, newDomain}},
		"a restore with a new user":        {second: changes{newDirectory, fromBackup, newUser}},
		"a release without queues":         {second: changes{noQueues}, whileAway: true},
		"a nameless nats-server":           {first: changes{noName}, second: changes{noName, noQueues}},
	} {
		f := newFixture()
		f.do(openSite(shopConn, siteLogin(test.first...)), selectOp(shopConn, LinkFilter{Pattern: "cmd.*", Want: WantedBySession}))
		whileLinked, _ := f.HasLeafQueue(siteLogin(test.second...))
		f.do(awayOp(shopConn))
		f.reload(t)
		if whileAway, _ := f.HasLeafQueue(siteLogin(test.second...)); whileLinked != test.whileLinked || whileAway != test.whileAway {
			t.Errorf("%s finds the queue while that is linked: %v, and while it is away: %v", name, whileLinked, whileAway)
		}
	}
}

func TestRestoredSiteWithoutANameTakesNoQueueOfItsSiblings(t *testing.T) {
	sibling := func(l *LeafLogin) { l.Identity.Directory = 3 }
	restored := siteLogin(noName, newDirectory, fromBackup)
	f := newFixture()
	f.do(openSite(shopConn, siteLogin(noName)), awayOp(shopConn))
	alone, _ := f.HasLeafQueue(restored)
	f.do(openSite(depotConn, siteLogin(noName, sibling)), awayOp(depotConn))
	if amongSiblings, _ := f.HasLeafQueue(restored); !alone || amongSiblings {
		t.Errorf("it finds the only queue: %v, and one of two: %v", alone, amongSiblings)
	}
}

func TestClonesThatChangeTheirUserInTurnKeepTheirQueues(t *testing.T) {
	depot := func(l *LeafLogin) { l.Name, l.Identity.Domain = "depot", "depot" }
	f := newFixture()
	f.do(openSite(shopConn, siteLogin()), awayOp(shopConn))
	f.do(openSite(depotConn, siteLogin(depot, running(8, "d"))), awayOp(depotConn))
	f.do(openSite(shopConn, siteLogin(newUser, running(5, "c"))), awayOp(shopConn))

	q := f.leafQueues.find(siteLogin(depot, newUser, running(9, "e")))
	if len(f.Leafs()) != 2 || q == nil || q.farEnd.Name != "depot" {
		t.Errorf("the depot does not find its own queue among %+v", f.Leafs())
	}
}

func TestClonesKeepTheirQueuesOfVersion17(t *testing.T) {
	first, second := siteLogin(), siteLogin(newUser, running(9, "c"))
	third := siteLogin(running(9, "d"), func(l *LeafLogin) { l.Identity.User = 3 })
	f := fixtureAt(rules.V17)
	f.do(connectOp(deviceConn, "device"))
	for i, login := range []LeafLogin{*first, *second} {
		login.Identity = LeafIdentity{}
		topic := fmt.Sprint("cmd.", i)
		f.do(openSite(shopConn, &login), selectOp(shopConn, LinkFilter{Pattern: topic, Want: WantedBySession}), awayOp(shopConn))
		f.do(publishOp(deviceConn, topic, 1, 1))
	}

	f.version = rules.Latest
	for i, login := range []*LeafLogin{first, second} {
		f.do(openSite(shopConn, login))
		expect(t, "the commands of a clone", f.drainLeaf(shopConn), []string{fmt.Sprint("cmd.", i)})
		f.do(awayOp(shopConn))
		found, _ := f.HasLeafQueue(third)
		expect(t, "whether a further clone with many links finds a queue", found, false)
	}
}

func TestQueueOfVersion17GetsAnIdentityAtItsNextLink(t *testing.T) {
	f := fixtureAt(rules.V17)
	former := siteLogin()
	former.Identity = LeafIdentity{}
	f.do(connectOp(deviceConn, "device"), openSite(shopConn, former), selectOp(shopConn, LinkFilter{Pattern: "cmd", Want: WantedBySession}))
	f.do(awayOp(shopConn), publishOp(deviceConn, "cmd", 1, 1))
	f.reload(t)

	f.version = rules.Latest
	if found, _ := f.HasLeafQueue(siteLogin(newDirectory, fromBackup)); found {
		t.Error("a queue without an identity is found by another directory")
	}
	f.do(openSite(shopConn, siteLogin()), awayOp(shopConn), openSite(shopConn, siteLogin(newUser)))
	if got := f.drainLeaf(shopConn); len(got) != 1 || len(f.Leafs()) != 1 {
		t.Errorf("%q cross, and there are %d queues", got, len(f.Leafs()))
	}
}

// A server of version 17 would misread the record, and the replicas have to agree.
func TestQueueWithAnIdentityIsNotRestoredAtVersion17(t *testing.T) {
	f := newFixture()
	f.do(openSite(shopConn, siteLogin()))
	capture, _ := f.Capture()
	for version, want := range map[rules.Version]bool{rules.V17: false, rules.V18: true} { // order-free: independent cases
		next, accepted := fixtureAt(version), true
		for number, rest := uint64(1), capture.Archive(); len(rest) > 0 && accepted; number++ {
			var control []byte
			control, rest = NextRecord(rest, number)
			_, _, accepted = next.Control(control)
		}
		if accepted != want || next.HasLeafQueues() != want {
			t.Errorf("version %v accepts the archive: %v", version, accepted)
		}
	}
}

func TestOnlyANamesakeOfTheHubIsAwaited(t *testing.T) {
	hub := func(l *LeafLogin) { l.IsHub, l.RemoteID = true, 1 }
	for name, test := range map[string]struct {
		next  *LeafLogin
		waits bool
	}{
		"rebuilt":                {next: siteLogin(hub, newDirectory), waits: true},
		"rebuilt without a name": {next: siteLogin(hub, newDirectory, newName, noName), waits: true},
		"a standby":              {next: siteLogin(hub, newDirectory, newName)},
		"another login":          {next: siteLogin(hub, newUser)},
	} {
		f := newFixture()
		f.do(connectOp(deviceConn, "device"), openSite(hubConn, siteLogin(hub)), selectOp(hubConn, LinkFilter{Pattern: "r", Want: WantedByStream}))
		f.do(awayOp(hubConn), publishOp(deviceConn, "r", 1, 1), openSite(hubConn, test.next))
		if waits := len(f.drainLeaf(hubConn)) == 0; waits != test.waits {
			t.Errorf("%s: the reading waits: %v", name, waits)
		}
	}
}

func TestProbeFindsOnlyAQueueThatFills(t *testing.T) {
	f := newFixture()
	login := &LeafArgs{Login: siteLogin()}
	probe := Op{Kind: ProbeLeaf, Leaf: login}
	expect(t, "without a queue", f.do(probe), Refused)
	f.do(openSite(shopConn, login.Login), selectOp(shopConn, LinkFilter{Pattern: "cmd", Want: WantedBySession}), awayOp(shopConn))
	expect(t, "while the site is away", f.do(probe), Done)
	expect(t, "after the queue has been stopped", f.do(Op{Kind: IdleLeaf, Leaf: login}, probe), Refused)
}

func TestImportKeepsItsPassage(t *testing.T) {
	f := newFixture()
	f.do(openOp(shopConn), selectOp(shopConn, LinkFilter{Pattern: "session", Want: WantedBySession}))
	for _, to := range []string{"other", "session"} {
		f.do(Op{Kind: Import, Message: publishOp(0, to, 1, 1).Message, EntersLeafQueues: true, Arrival: Arrival{Flags: DelayedByOutage}})
	}

	s := f.Gateway(1).Session(shopConn)
	if offered := s.Offered(0); len(offered) != 1 || f.EnvelopeOf(s, &offered[0], []byte("session")).Flags != DelayedByOutage {
		t.Errorf("the shop is offered %v, want only the message for its session, as a late one", offered)
	}
}

func TestImportedValueIsNotResentToItsHub(t *testing.T) {
	hub := siteLogin(func(l *LeafLogin) { l.IsHub, l.RemoteID = true, 1 })
	for sender, want := range map[uint64]int{hub.FarSystemID(): 0, 0: 1} { // order-free: independent cases
		f := newFixture()
		f.do(openSite(hubConn, hub), selectOp(hubConn), awayOp(hubConn))
		f.do(Op{Kind: Import, Message: retainOp("t", "open").Message, EntersLeafQueues: true, Arrival: Arrival{Hub: sender}})
		f.do(openSite(hubConn, hub), selectOp(hubConn))
		if back := f.drainLeaf(hubConn); len(back) != want {
			t.Errorf("after an import from the system %d, %q go to the hub, want %d messages", sender, back, want)
		}
	}
}

func TestImportedValueOfAHubIsResentToAnIsolatedSite(t *testing.T) {
	f := newFixture()
	f.do(Op{Kind: Import, Message: retainOp("t", "open").Message, EntersLeafQueues: true, Arrival: Arrival{Hub: 7}})
	f.do(openSite(shopConn, siteLogin(func(l *LeafLogin) { l.Isolated = true })))
	expect(t, "the values that cross", f.drainLeaf(shopConn), []string{"t"})
}

func TestImportSkipsOnlyARepetitionThatItHasTaken(t *testing.T) {
	f := newFixture()
	for _, step := range []struct {
		number   uint64
		repeated bool
		want     Outcome
	}{{1, false, Done}, {1, true, Repeated}, {3, true, Done}, {3, true, Repeated}, {2, false, Done}, {0, false, Done}} {
		arrival := Arrival{At: marks.Position{Run: 1, Number: step.number}, Repeated: step.repeated}
		expect(t, fmt.Sprint(step), f.do(Op{Kind: Import, Message: publishOp(0, "t", 1, 1).Message, EntersLeafQueues: true, Arrival: arrival}), step.want)
	}
}

func TestImportDoesNotReturnToItsHub(t *testing.T) {
	hub := func(remote uint64) func(*LeafLogin) { return func(l *LeafLogin) { l.IsHub, l.RemoteID = true, remote } }
	f := newFixture()
	f.do(openSite(hubConn, siteLogin(hub(1))), openSite(depotConn, siteLogin(hub(2), newName, newDirectory)))

	// The first hub has sent the message in another account, and as another user.
	arrival := Arrival{Hub: siteLogin(newAccount, newUser).FarSystemID()}
	f.do(Op{Kind: Import, Message: publishOp(0, "alarm", 1, 1).Message, EntersLeafQueues: true, Arrival: arrival})
	if back, on := f.drainLeaf(hubConn), f.drainLeaf(depotConn); len(back) != 0 || len(on) != 1 {
		t.Errorf("%q go back, and %q go to another hub", back, on)
	}
}
