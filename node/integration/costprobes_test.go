package integration

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"weir/node/monitor"
	"weir/spec/ident"
	"weir/transport/mqttwire"
)

// probe is a request whose cost is measured. Only ask counts; before and after, if any, let the probe be repeated.
type probe struct {
	name               string
	before, ask, after action
	// needs names the crowds that the request has to look at.
	needs []string
	// paced says that a real server answers outside its steps, in pieces that the host times; see monitor.Pacer.
	paced bool
}

// apiProbe is a request to the JetStream API, named after its subject.
func apiProbe(subject, body string, needs ...string) probe {
	return probe{name: subject, ask: callAPI(subject, body), needs: needs}
}

func (p probe) between(before, after action) probe {
	p.before, p.after = before, after
	return p
}

func (p probe) variant(what string) probe {
	p.name += " " + what
	return p
}

// serverProbes returns the requests that a single server answers.
func serverProbes() []probe {
	return slices.Concat(clientProbes(), streamProbes(), consumerProbes(), mqttProbes(), systemProbes())
}

func guestConnects(s *scene) {
	s.guest = s.newConn()
	s.login(s.guest, "app")
}

func guestLeaves(s *scene) { s.hangUp(s.guest) }

// clientProbes covers the client protocol, and publishing to streams.
func clientProbes() []probe {
	subscribe, unsubscribe := say(appConn, "SUB news.* 7"), say(appConn, "UNSUB 7")
	join := say(appConn, "SUB jobs workers 7")
	// The first messages after a change of the group fill a cache.
	job := say(appConn, "PUB jobs 0\r\n")
	guestPulls := func(s *scene) {
		say(s.guest, "PUB $JS.API.CONSUMER.MSG.NEXT.S.idle in."+itoa(int(s.guest))+".x 0\r\n")(s)
	}
	return []probe{
		{name: "CONNECT", ask: guestConnects, after: guestLeaves},
		{name: "disconnect", before: guestConnects, ask: guestLeaves},
		{name: "disconnect with a waiting pull", before: all(guestConnects, guestPulls), ask: guestLeaves},
		{name: "SUB", ask: subscribe, after: unsubscribe},
		{name: "UNSUB", before: subscribe, ask: unsubscribe},
		{name: "SUB to a queue group", ask: join, after: unsubscribe},
		{name: "UNSUB from a queue group", before: join, ask: unsubscribe},
		{name: "PUB", before: subscribe, ask: say(appConn, "PUB news.x 0\r\n"), after: unsubscribe},
		{name: "PUB to a queue group", before: all(slices.Repeat([]action{job}, 20)...), ask: job},
		{name: "PUB to a stream", ask: storeMessage("s.x")},
		{name: "PUB to an interest stream", ask: storeMessage("i.x")},
		{name: "PUB to a work queue", ask: storeMessage("w.x")},
	}
}

func streamProbes() []probe {
	const config = `{"name":"T","subjects":["t.*"]}`
	create, remove := callAPI("STREAM.CREATE.T", config), callAPI("STREAM.DELETE.T", "")
	filled := all(create, storeMessage("t.x"))

	var archive []byte
	backup := func(s *scene) {
		say(appConn, "SUB answer 8\r\nSUB chunks 9")(s)
		archive, _ = s.server.backup("T", nil)
	}
	restore := func(s *scene) {
		if answer := s.server.restore(config, archive); answer["error"] != nil {
			s.t.Fatal(answer)
		}
	}
	endTransfer := all(say(appConn, "UNSUB 8\r\nUNSUB 9"), remove)

	var stored string
	storeOne := func(s *scene) {
		answer := s.exchange(appConn, pubLine(appConn, "s.x", "x"), "MSG ", 1)
		stored = regexp.MustCompile(`"seq": ?\d+`).FindString(answer)
	}
	return []probe{
		apiProbe("INFO", "", manyStreams, manyMirrors),
		apiProbe("STREAM.CREATE.T", config).between(nil, remove),
		apiProbe("STREAM.UPDATE.T", `{"name":"T","subjects":["t.*","u.*"]}`).between(create, remove),
		apiProbe("STREAM.DELETE.T", "").between(filled, nil),
		apiProbe("STREAM.INFO.S", ""),
		apiProbe("STREAM.INFO.S", `{"subjects_filter":"s.first"}`).variant("of one subject"),
		apiProbe("STREAM.INFO.S", `{"subjects_filter":">"}`, manySubjects).variant("of all subjects"),
		apiProbe("STREAM.NAMES", "", manyStreams, manyMirrors),
		apiProbe("STREAM.NAMES", `{"subject":"s.x"}`).variant("by subject"),
		apiProbe("STREAM.NAMES", `{"subject":"s.*"}`).variant("by wildcard"),
		apiProbe("STREAM.LIST", "", manyStreams, manyMirrors),
		apiProbe("STREAM.LIST", `{"subject":"s.x"}`).variant("by subject"),
		apiProbe("STREAM.PURGE.S", `{"filter":"s.x"}`).between(storeMessage("s.x"), nil),
		apiProbe("STREAM.MSG.GET.S", `{"last_by_subj":"s.first"}`),
		{name: "STREAM.MSG.DELETE.S", before: storeOne, ask: func(s *scene) { callAPI("STREAM.MSG.DELETE.S", `{"no_erase":true,`+stored+`}`)(s) }},
		apiProbe("DIRECT.GET.S", `{"seq":1}`),
		apiProbe("DIRECT.GET.S", `{"multi_last":["s.first"]}`).variant("of last messages"),
		apiProbe("DIRECT.GET.S.s.first", ""),
		{name: "STREAM.SNAPSHOT.T", before: filled, ask: backup, after: endTransfer},
		{name: "STREAM.RESTORE.T", before: all(filled, backup, remove), ask: restore, after: endTransfer},
	}
}

func consumerProbes() []probe {
	var probes []probe
	for _, stream := range []string{"S", "I", "W"} {
		create := createConsumer(stream, "new", `"filter_subject":"`+strings.ToLower(stream)+`.new"`)
		remove := callAPI("CONSUMER.DELETE."+stream+".new", "")
		publish := storeMessage(strings.ToLower(stream) + ".new")
		purge := callAPI("STREAM.PURGE."+stream, `{"filter":"`+strings.ToLower(stream)+`.new"}`)
		pull := func(s *scene) {
			delivery := s.exchange(appConn, pubLine(appConn, "$JS.API.CONSUMER.MSG.NEXT."+stream+".new", ""), "$JS.ACK.", 1)
			s.ackSubject = ackSubjects.FindString(delivery)
		}
		probes = append(probes,
			probe{name: "CONSUMER.CREATE." + stream + ".new", ask: create, after: remove},
			probe{name: "CONSUMER.DELETE." + stream + ".new", before: all(create, publish, pull), ask: remove, after: purge},
			probe{name: "CONSUMER.MSG.NEXT." + stream + ".new", before: all(create, publish), ask: pull, after: remove})
		for _, ack := range []string{"+ACK", "-NAK", "+WPI", "+TERM"} {
			acknowledge := func(s *scene) { requestAs(appConn, s.ackSubject, ack)(s) }
			probes = append(probes, probe{name: ack + " in " + stream, before: all(create, publish, pull), ask: acknowledge, after: remove})
		}
	}

	remove := callAPI("CONSUMER.DELETE.S.new", "")
	pinned := createConsumer("S", "new", `"filter_subject":"s.new","priority_policy":"pinned_client","priority_groups":["g"]`)
	// The message is new, because an older one may be in memory beside one crowd, and only on the disk beside another.
	impatient := all(storeMessage("s.late"), callAPI("CONSUMER.CREATE.S.new", `{"stream_name":"S","config":{"durable_name":"new",`+
		`"ack_policy":"explicit","ack_wait":5000000,"filter_subject":"s.late","deliver_policy":"last"}}`))
	pullNew := callAPI("CONSUMER.MSG.NEXT.S.new", "")
	pullAndPublish := func(consumer, body string) action {
		pull := pubLine(appConn, "$JS.API.CONSUMER.MSG.NEXT.S."+consumer, body)
		return func(s *scene) { s.exchange(appConn, pull+pubLine(appConn, "s."+consumer, "x"), `"seq"`, 1) }
	}
	return append(probes,
		apiProbe("CONSUMER.DURABLE.CREATE.S.new", consumerRequest("S", "new", `"filter_subject":"s.new"`)).between(nil, remove),
		apiProbe("CONSUMER.CREATE.S.new", orderedRequest("new", "s.first", "in.3.x")).variant("that is ordered").between(nil, remove),
		apiProbe("CONSUMER.CREATE.S.c", consumerRequest("S", "c", `"filter_subject":"s.c","description":"changed"`)).variant("as an update").
			between(nil, createConsumer("S", "c", `"filter_subject":"s.c"`)),
		apiProbe("CONSUMER.INFO.S.idle", ""),
		apiProbe("CONSUMER.INFO.S.busy", ""),
		apiProbe("CONSUMER.NAMES.S", "", manyConsumers, manyPushed, manyOrdered),
		apiProbe("CONSUMER.LIST.S", "", manyConsumers, manyPushed, manyOrdered),
		apiProbe("CONSUMER.PAUSE.S.c", `{"pause_until":"2100-01-01T00:00:00Z"}`).between(nil, callAPI("CONSUMER.PAUSE.S.c", "")),
		apiProbe("CONSUMER.UNPIN.S.new", `{"group":"g"}`).between(pinned, remove),
		apiProbe("CONSUMER.RESET.S.c", ""),
		apiProbe("CONSUMER.MSG.NEXT.S.idle", `{"batch":1,"no_wait":true}`).variant("that does not wait"),
		apiProbe("CONSUMER.MSG.NEXT.S.idle", `{"batch":1,"expires":2000000}`).variant("that expires"),
		probe{name: "CONSUMER.MSG.NEXT.S.new after an ack timeout", before: all(impatient, pullNew), ask: pullNew, after: remove},
		probe{name: "CONSUMER.MSG.NEXT.S.idle and a message", ask: pullAndPublish("idle", "")},
		probe{name: "CONSUMER.MSG.NEXT.S.ranked and a message", ask: pullAndPublish("ranked", `{"batch":1,"group":"g"}`)},
		apiProbe("CONSUMER.MSG.NEXT.S.busy", "").between(storeMessage("s.busy"), nil),
	)
}

func mqttProbes() []probe {
	connect := func(c mqttwire.Connect) action {
		return func(s *scene) {
			c.ClientID, s.device = []byte("visitor"), s.newConn()
			s.connectDevice(s.device, c)
		}
	}
	resume, vanish := connect(mqttwire.Connect{}), func(s *scene) { s.hangUp(s.device) }
	disconnect := func(s *scene) { s.exchangePackets(s.device, 0, 0, mqttwire.Packet{Type: mqttwire.DISCONNECT}) }
	withWill := connect(mqttwire.Connect{Will: &mqttwire.Will{Topic: []byte("wills/visitor"), QoS: 1}})

	publish := func(qos uint8, want mqttwire.Type) action {
		return sendPacket(publishPacket("home/door", qos, false), want)
	}
	release := sendPacket(mqttwire.Packet{Type: mqttwire.PUBREL, ID: 2}, mqttwire.PUBCOMP)
	// answer acknowledges the last delivery. An acknowledgement may wait for the next entry of the log, so a publish follows it.
	answer := func(kind, want mqttwire.Type) action {
		return func(s *scene) {
			s.exchangePackets(gatewayConn, want, 1, mqttwire.Packet{Type: kind, ID: s.packetID}, publishPacket("other", 1, false))
		}
	}
	listen, stop := subscribeTo("home/+"), unsubscribeFrom("home/+")
	deliverExactlyOnce := all(listen, publish(2, mqttwire.PUBLISH), release)
	received, complete := answer(mqttwire.PUBREC, mqttwire.PUBREL), answer(mqttwire.PUBCOMP, mqttwire.PUBACK)
	retain := sendPacket(publishPacket("plant/new/door", 1, true), mqttwire.PUBACK)

	probes := []probe{
		{name: "MQTT CONNECT", ask: resume, after: vanish},
		{name: "MQTT CONNECT with a clean start", ask: connect(mqttwire.Connect{CleanStart: true}), after: vanish},
		{name: "MQTT CONNECT that takes over", before: resume, ask: resume, after: vanish},
		{name: "MQTT DISCONNECT", before: resume, ask: all(disconnect, vanish)},
		{name: "MQTT disconnect with a will", before: withWill, ask: vanish},
		{name: "MQTT PINGREQ", ask: sendPacket(mqttwire.Packet{Type: mqttwire.PINGREQ}, mqttwire.PINGRESP)},
		{name: "MQTT PUBLISH at QoS 0", before: listen, ask: publish(0, mqttwire.PUBLISH), after: stop},
		{name: "MQTT PUBLISH at QoS 1", ask: publish(1, mqttwire.PUBACK)},
		{name: "MQTT PUBLISH at QoS 2", ask: publish(2, mqttwire.PUBREC), after: release},
		{name: "MQTT PUBLISH that is retained", ask: retain},
		{name: "MQTT PUBLISH to a shared subscription", ask: sendPacket(publishPacket("tasks", 1, false), mqttwire.PUBACK)},
		{name: "MQTT PUBREL", before: publish(2, mqttwire.PUBREC), ask: release},
		{name: "MQTT PUBACK", before: all(listen, publish(1, mqttwire.PUBLISH)), ask: answer(mqttwire.PUBACK, mqttwire.PUBACK), after: stop},
		{name: "MQTT PUBREC", before: deliverExactlyOnce, ask: received, after: all(complete, stop)},
		{name: "MQTT PUBCOMP", before: all(deliverExactlyOnce, received), ask: complete, after: stop},
		{name: "MQTT UNSUBSCRIBE", before: listen, ask: stop},
		apiProbe("MQTT.SESSION.LIST", "", manySessions, manySharing, manyFilters),
		apiProbe("MQTT.SESSION.LIST", `{"client_id":"visitor"}`).variant("of one client"),
		apiProbe("MQTT.SESSION.DELETE", `{"client_id":"visitor"}`).between(all(resume, vanish), nil),
		apiProbe("MQTT.RETAINED.LIST", "", manyRetained),
		apiProbe("MQTT.RETAINED.LIST", `{"filter":"plant/new/+"}`).variant("of one device"),
		apiProbe("MQTT.RETAINED.DELETE", `{"filter":"plant/new/+"}`).between(retain, nil),
	}
	for _, c := range []struct {
		what, filter string
		needs        []string
	}{
		{"a topic", "plant/new/alarm", nil},
		{"a subtree", "plant/new/#", nil},
		{"a shared subscription", "$share/g/plant/#", nil},
		{"every plant", "plant/+/alarm", []string{manyRetained}},
	} {
		subscribe := probe{name: "MQTT SUBSCRIBE to " + c.what, ask: subscribeTo(c.filter), needs: c.needs}
		probes = append(probes, subscribe.between(nil, unsubscribeFrom(c.filter)))
	}
	return probes
}

// systemProbes covers $SYS. The host answers the requests about JWTs, reloads, profiles and the console, so the engine only hands them on.
func systemProbes() []probe {
	streams := []string{manyStreams, manyMirrors}
	consumers := []string{manyConsumers, manyInterested, manyWorkers, manyPushed, manyOrdered}
	connections := []string{manyConnections, manySessions, manySharing}
	subscriptions := slices.Concat(connections, streams,
		[]string{manySubscriptions, manyMembers, manyGroups, manyFilters, manyPushed, manyOrdered})
	// The statistics of a server include the sums over its streams, and CONNZ counts all connections even if it shows one.
	needs := map[string][]string{
		"CONNZ": connections, "SUBSZ": subscriptions, "JSZ": streams, "HEALTHZ": streams, "RAFTZ": streams, "VARZ": streams, "STATSZ": streams,
	}
	monitoring := func(subject, body string, needs []string) probe {
		return probe{name: subject, ask: requestAs(sysConn, "$SYS.REQ."+subject, body), needs: needs, paced: true}
	}

	var probes []probe
	for _, what := range monitor.Questions() {
		if what != "INFO" && what != "STATZ" {
			probes = append(probes, monitoring("SERVER.@."+what, "", needs[what]))
		}
	}
	for _, what := range []string{"CONNZ", "SUBSZ", "LEAFZ", "JSZ", "INFO", "STATZ"} {
		probes = append(probes, monitoring("ACCOUNT.APP."+what, "", needs[what]))
	}
	for _, what := range []string{"KICK", "LDM"} {
		order := func(s *scene) { requestAs(sysConn, "$SYS.REQ.SERVER.@."+what, fmt.Sprintf(`{"cid":%d}`, s.guest))(s) }
		probes = append(probes, probe{name: "SERVER.@." + what, before: guestConnects, ask: order, after: guestLeaves})
	}
	for _, what := range []string{"RELOAD", "CONSOLE", "PROFILEZ", "EXPVARZ"} {
		handOn := func(s *scene) {
			say(sysConn, "PUB $SYS.REQ.SERVER."+s.server.config.ServerID+"."+what+" in.2.x 0\r\n")(s)
		}
		probes = append(probes, probe{name: "SERVER.@." + what, ask: handOn})
	}
	return append(probes,
		monitoring("SERVER.PING", "", streams),
		monitoring("SERVER.@.JSZ", `{"accounts":true,"streams":true,"consumer":true}`, slices.Concat(consumers, streams)).variant("with details"),
		monitoring("SERVER.@.CONNZ", `{"subscriptions":true}`, subscriptions).variant("with subscriptions"),
		monitoring("SERVER.@.CONNZ", `{"cid":1}`, connections).variant("of one connection"),
		probe{name: "SERVER.@.IDZ", ask: requestAs(sysConn, "$SYS.REQ.SERVER.@.IDZ", "")},
		probe{name: "ACCOUNT.APP.CONNS", ask: requestAs(sysConn, "$SYS.REQ.ACCOUNT.APP.CONNS", "")},
		probe{name: "ACCOUNT.PING.STATZ", ask: requestAs(appConn, "$SYS.REQ.ACCOUNT.PING.STATZ", ""), paced: true},
		probe{name: "USER.INFO", ask: requestAs(appConn, "$SYS.REQ.USER.INFO", "")},
	)
}

// clusterProbes returns the requests that only a cluster answers, about the stream T or about the fourth server. Those that cannot
// be repeated are in adminCosts.
func clusterProbes() []probe {
	var leader string
	findLeader := func(s *scene) {
		s.run(20) // the previous request may have begun an election or a move
		info := s.exchange(appConn, pubLine(appConn, "$JS.API.STREAM.INFO.T", ""), "MSG ", 1)
		leader = regexp.MustCompile(`"leader":"(\w+)"`).FindStringSubmatch(info)[1]
	}
	create := all(callAPI("STREAM.CREATE.T", `{"name":"T","num_replicas":3}`), createConsumer("T", "c", `"description":""`), findLeader)
	remove := callAPI("STREAM.DELETE.T", "")

	// In a body, an @ stands for the leader of T.
	as := func(user, subject, body string) action {
		id := map[string]ident.Conn{"app": appConn, "sys": sysConn}[user]
		return func(s *scene) { requestAs(id, "$JS.API."+subject, strings.ReplaceAll(body, "@", leader))(s) }
	}
	aboutStream := func(user, subject, body string, first ...action) probe {
		return probe{name: subject, before: all(create, all(first...)), ask: as(user, subject, body), after: remove}
	}
	const fourth = `{"peer":"n4"}`
	idle := func(s *scene) { s.run(60) }
	aboutServers := func(subject, body string) probe {
		return probe{name: subject, before: idle, ask: as("sys", subject, body), needs: []string{manyStreams}}
	}
	// A consumer has the replicas of its stream, so it cannot be moved alone.
	refused := func(subject string) probe {
		ask := func(s *scene) {
			s.exchangeUnless(appConn, pubLine(appConn, "$JS.API."+subject, `{"peer":"`+leader+`"}`), "peer remap failed", 1, `"success":true`)
		}
		return probe{name: subject, before: create, ask: ask, after: remove}
	}
	move := as("sys", "ACCOUNT.STREAM.MOVE.APP.T", `{"server":"@"}`)
	return []probe{
		aboutStream("app", "STREAM.LEADER.STEPDOWN.T", ""),
		aboutStream("app", "CONSUMER.LEADER.STEPDOWN.T.c", ""),
		aboutStream("app", "STREAM.PEER.REMOVE.T", `{"peer":"@"}`),
		aboutStream("app", "STREAM.PEER.EVACUATE.T", `{"peer":"@"}`),
		refused("CONSUMER.PEER.REMOVE.T.c"),
		refused("CONSUMER.PEER.EVACUATE.T.c"),
		aboutStream("sys", "ACCOUNT.STREAM.MOVE.APP.T", `{"server":"@"}`),
		aboutStream("app", "STREAM.CANCEL_MOVE.T", "", move),
		aboutStream("sys", "ACCOUNT.STREAM.CANCEL_MOVE.APP.T", "", move),
		aboutServers("META.PLACEMENT", ""),
		aboutServers("META.RESCUE.PLAN", ""),
		aboutServers("META.LEADER.STEPDOWN", ""),
		aboutServers("META.REBALANCE.START", "").between(idle, as("sys", "META.REBALANCE.CANCEL", "")),
		aboutServers("META.REBALANCE.CANCEL", "").between(as("sys", "META.REBALANCE.START", ""), nil),
		aboutServers("SERVER.DRAIN", fourth).between(idle, as("sys", "SERVER.UNDRAIN", fourth)),
		aboutServers("SERVER.UNDRAIN", fourth).between(as("sys", "SERVER.DRAIN", fourth), nil),
	}
}

// TestEveryRequestHasItsCostsMeasured fails for a row of the API's table that no test of costs asks.
func TestEveryRequestHasItsCostsMeasured(t *testing.T) {
	table, err := os.ReadFile("../jetstream/internal/api/endpoints.go")
	if err != nil {
		t.Fatal(err)
	}
	var asked []string
	for _, p := range slices.Concat(serverProbes(), clusterProbes()) {
		asked = append(asked, p.name)
	}
	for _, c := range adminCosts {
		asked = append(asked, c.subject)
	}

	rows := regexp.MustCompile(`words: "([^"]+)"`).FindAllStringSubmatch(string(table), -1)
	if len(rows) == 0 {
		t.Fatal("the table of the API has moved")
	}
	for _, row := range rows {
		words := row[1]
		asks := func(name string) bool {
			return name == words || strings.HasSuffix(words, ".") && strings.HasPrefix(name, words)
		}
		if !slices.ContainsFunc(asked, asks) {
			t.Errorf("no probe asks %s", words)
		}
	}
}
