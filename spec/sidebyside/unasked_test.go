package sidebyside

import (
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"weir/node/event"
	"weir/spec/gate"
	"weir/spec/jsonfields"
)

// Nobody knows what all client libraries tolerate. One refuses an unknown field of INFO, and others a space in it. So unless a client asks
// for an extension, Weir may use only the vocabulary of the reference server: its fields, its headers and its statuses.

// unaskedExceptions are the terms that Weir uses although the reference server does not know them, each with its reason. One that a program
// could notice also needs a line in docs/differences.md.
var unaskedExceptions = map[string]string{
	"header Weir-Selection-End": "In a cluster, it tells the client's server which messages an ordered consumer has selected, so that the " +
		"next leader selects the same. Libraries ignore the headers of API responses.",
	"header Weir-Unserved": "It tells the client's server how much of a pull request is left, so that an ordered consumer can resume. " +
		"Libraries look only for the headers that they know in a status.",
}

// clusterInfoFields are the fields that the reference server adds to INFO in a cluster or in a release build, so that the single one of
// this test does not show them. The other fields of its type do not count as known, because many are for routes and never reach a client.
var clusterInfoFields = []string{"cluster", "connect_urls", "git_commit", "ldm"}

// vocabulary maps the terms that a server has used to the line of the script that has first shown each.
type vocabulary map[string]string

func (v vocabulary) add(term, line string) {
	if v[term] == "" {
		v[term] = line
	}
}

// note adds the terms of what a client has received.
func (v vocabulary) note(line string, received []delivery) {
	for _, d := range received {
		if info, isInfo := strings.CutPrefix(d.subject, "INFO "); isInfo {
			v.noteFields("INFO field ", decoded(info), line)
			if len(strings.Fields(info)) > 1 {
				v.add("a space inside INFO", line)
			}
			continue
		}
		if d.sid == "" {
			v.add("operation "+d.subject, line)
		}

		first, fields, _ := strings.Cut(d.header, "\r\n")
		if status, hasStatus := strings.CutPrefix(first, "NATS/1.0 "); hasStatus {
			v.add("status "+status, line)
		}
		for field := range strings.Lines(fields) {
			if name, _, found := strings.Cut(field, ":"); found {
				v.add("header "+name, line)
			}
		}
		v.noteFields("field ", decoded(d.body), line)
	}
}

// noteFields adds the paths of all members of a JSON value, in the form of package jsonfields.
func (v vocabulary) noteFields(prefix string, value any, line string) {
	switch value := value.(type) {
	case object:
		for name, member := range value { // order-free: a set
			v.add(prefix+name, line)
			v.noteFields(prefix+name+".", member, line)
		}
	case list:
		for _, element := range value {
			v.noteFields(prefix, element, line)
		}
	}
}

// declaredVocabulary returns the fields that the types of the reference server declare, which include those of its clusters.
func declaredVocabulary(t *testing.T) vocabulary {
	v := vocabulary{}
	for _, pair := range typePairs {
		for _, path := range jsonfields.Of(pair.want) {
			v.add("field "+path, "declared")
		}
	}
	for _, name := range clusterInfoFields {
		if !slices.Contains(jsonfields.Of(server.Info{}), name) {
			t.Errorf("the reference server has no INFO field %s", name)
		}
		v.add("INFO field "+name, "declared")
	}
	return v
}

// readersScript reads a bucket with the consumers that Weir treats specially, and leaves pull requests waiting.
const readersScript = `pub $KV.B.a 1
	pub $KV.B.b 2
	api DIRECT.GET.KV_B.$KV.B.a
	api STREAM.INFO.KV_B
	api CONSUMER.CREATE.KV_B.go {"stream_name":"KV_B","config":{"name":"go",WATCHER,"mem_storage":true,"idle_heartbeat":5000000000}}
	api CONSUMER.CREATE.KV_B.js {"stream_name":"KV_B","config":{"name":"js",WATCHER,"headers_only":true,"idle_heartbeat":30000000000}}
	api CONSUMER.CREATE.KV_B.copy {"stream_name":"KV_B","config":{"name":"copy","deliver_subject":"in","ack_policy":"none","direct":true}}
	pub $KV.B.a 3
	wait 40s
	api CONSUMER.CREATE.KV_B.o {"stream_name":"KV_B","config":{"name":"o",ORDERED,"mem_storage":true}}
	api CONSUMER.CREATE.KV_B.d {"stream_name":"KV_B","config":{"durable_name":"d","ack_policy":"explicit"}}
	next KV_B.o {"batch":9,"expires":120000000000,"idle_heartbeat":5000000000}
	next KV_B.d {"batch":9,"expires":120000000000,"idle_heartbeat":5000000000}
	api CONSUMER.LIST.KV_B
	wait 6s`

var readerOptions = strings.NewReplacer("WATCHER", `"deliver_subject":"in","flow_control":true,`+orderedOptions, "ORDERED", orderedOptions)

const orderedOptions = `"deliver_policy":"last_per_subject","filter_subject":"$KV.B.>","ack_policy":"none","max_deliver":1,` +
	`"num_replicas":1,"inactive_threshold":300000000000`

// createReplicated creates a stream with a replica on each server. Its answers are left unread.
func (p *pair) createReplicated(name, options string) {
	request := func(replicas int) string {
		return publication("$JS.API.STREAM.CREATE."+name, "reply.create", "", fmt.Sprintf(`{"name":%q,"num_replicas":%d,%s}`, name, replicas, options))
	}
	p.reference.send(caller, request(1))
	p.weir.send(caller, request(len(p.weir.servers)))
	p.sleep(time.Second)
}

// moveLeader has a stream of Weir's cluster elect another leader. It does nothing on a single server.
func (p *pair) moveLeader(stream string) {
	if len(p.weir.servers) > 1 {
		p.weir.send(caller, publication("$JS.API.STREAM.LEADER.STEPDOWN."+stream, "reply.stepdown", "", ""))
		p.sleep(time.Second)
	}
}

var waitsForHours = regexp.MustCompile(`wait \d+h`)

// vocabularies plays the cases, then reads a bucket under several leaders, and finally shuts the servers down.
func vocabularies(t *testing.T, servers int, cases []feature) (reference, weir vocabulary) {
	reference, weir = vocabulary{}, vocabulary{}
	synctest.Test(t, func(t *testing.T) {
		p := startPairWith(t, settings{servers: servers})
		defer p.reference.close()
		reference.note("connecting", deliveries(t, p.referenceGreeting))
		weir.note("connecting", deliveries(t, p.weirGreeting))
		play := func(script string) {
			p.play(t, script, func(line string, want, got map[int][]delivery) {
				reference.note(line, slices.Concat(want[caller], want[receiver], want[observer]))
				weir.note(line, slices.Concat(got[caller], got[receiver], got[observer]))
			})
		}

		for _, f := range cases {
			if servers > 1 && waitsForHours.MatchString(f.script) {
				continue // a cluster has ten ticks for each second
			}
			p.send(receiver, "SUB in in\r\n")
			play(f.script)
			p.forget()
		}

		p.send(receiver, "SUB in in\r\n")
		p.createReplicated("KV_B", `"subjects":["$KV.B.>"],"max_msgs_per_subject":5,"allow_direct":true`)
		play(readerOptions.Replace(readersScript))
		// The reference server shows its flow control only after a megabyte.
		play(strings.Repeat("pub $KV.B.large "+strings.Repeat("x", 600_000)+"\n", 4))
		for range servers {
			p.moveLeader("KV_B")
			play("wait 6s")
		}

		p.reference.server.Shutdown()
		p.weir.step(event.Input{Kind: event.Shutdown})
		play("wait 1s")
	})
	return reference, weir
}

// checkVocabulary fails for each term that only Weir uses, on one server or on three, and for each exception that is not needed.
func checkVocabulary(t *testing.T, cases []feature) {
	declared, excepted := declaredVocabulary(t), map[string]bool{}
	for _, servers := range []int{1, 3} {
		reference, weir := vocabularies(t, servers, cases)
		if weir["INFO field server_id"] == "" || weir["status 100 Idle Heartbeat"] == "" || weir["field config.name"] == "" {
			t.Fatalf("%d servers: the session has not shown the usual terms, but only %q", servers, slices.Sorted(maps.Keys(weir)))
		}
		for _, term := range slices.Sorted(maps.Keys(weir)) {
			switch {
			case reference[term] != "", declared[term] != "":
			case unaskedExceptions[term] != "":
				excepted[term] = true
			default:
				t.Errorf("%d servers: the reference server does not know %q, which Weir sends for: %.200s", servers, term, weir[term])
			}
		}
	}
	for _, term := range slices.Sorted(maps.Keys(unaskedExceptions)) {
		if !excepted[term] {
			t.Errorf("Weir no longer sends %q; remove the exception", term)
		}
	}
}

func TestReadersGetNothingUnasked(t *testing.T) {
	checkVocabulary(t, slices.DeleteFunc(readFeatures(t), func(f feature) bool { return f.area != "pushes" }))
}

func TestNoFeatureSendsAnythingUnasked(t *testing.T) {
	gate.Only(t, "tries many cases")

	checkVocabulary(t, readFeatures(t))
}

// extensionFields are the members of Weir's types that the reference server lacks, each with the reason why no client is sent it unasked.
var extensionFields = map[string]string{
	"weir_staged":   "It answers a restore request that has weir_stage.",
	"weir_next_seq": "It answers the upload of an archive that has weir_confirm_skip, as only those of `weir restore` do.",
	"weir_gathered": "It appears only inside the archive of a backup, like the other weir_ fields there. Clients store an archive without " +
		"decoding it, and nats-server ignores these fields in a restore.",
}

// TestAnswersHaveNoOtherMembers finds the fields that no script happens to show.
func TestAnswersHaveNoOtherMembers(t *testing.T) {
	// Some types of Weir stand for several of the reference server.
	declared := map[reflect.Type][]string{}
	for _, pair := range typePairs {
		of := reflect.TypeOf(pair.got)
		declared[of] = append(declared[of], jsonfields.Of(pair.want)...)
	}

	needed := map[string]bool{}
	for _, pair := range typePairs {
		unknown, _ := jsonfields.Missing(pair.got, pair.want, nil)
		for _, path := range unknown {
			name := path[strings.LastIndex(path, ".")+1:]
			switch {
			case slices.Contains(declared[reflect.TypeOf(pair.got)], path):
			case extensionFields[name] != "":
				needed[name] = true
			default:
				t.Errorf("%T has the member %s, which the reference server lacks", pair.got, path)
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(extensionFields)) {
		if !needed[name] {
			t.Errorf("the member %s needs no exception", name)
		}
	}
}
