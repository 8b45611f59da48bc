package backup

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"github.com/spf13/pflag"

	"weir/node/admin/points"
)

// undoPurge carries out the commands in the numbered steps of the manual. The point before the purge is the first.
func undoPurge(t *testing.T, s *site, r *points.Repository, stream string) {
	_, steps, _ := strings.Cut(string(must(os.ReadFile("../../../docs/restore.md"))), "\n1. Stop the publishers")
	steps, _, _ = strings.Cut(steps, "\n#")
	steps = strings.NewReplacer("ORDERS", stream, "--point 3", "--point 1").Replace(steps)

	var last uint64
	for _, match := range regexp.MustCompile(`(?m)^ {7}(?:\$ )?((?:weir|nats) .+)$`).FindAllStringSubmatch(steps, -1) {
		switch words := strings.Fields(match[1]); strings.Join(words[:3], " ") {
		case "weir backup --to":
			check(s.backup(r, 0))
		case "weir restore --from":
			flags := pflag.NewFlagSet("", pflag.PanicOnError)
			point, as, streams := flags.Uint64("point", 0, ""), flags.String("as", "", ""), flags.StringArray("stream", nil, "")
			check(flags.Parse(words[4:]))
			check(s.restore(r, *point, *as, *streams...))
		case "nats stream rm":
			check(s.js().DeleteStream(s.ctx, words[3]))
		case "nats stream state":
			last = must(streamInfo(s.ctx, s.client, words[3])).State.LastSeq
		case "nats stream purge":
			check(s.call("STREAM.PURGE."+words[3], `{"seq":%d}`, last+1))
		case "nats stream edit":
			config := must(s.js().Stream(s.ctx, words[3])).CachedInfo().Config
			if config.Sources == nil {
				config.Sources = []*jetstream.StreamSource{{Name: regexp.MustCompile(`{name: (\w+)}`).FindStringSubmatch(steps)[1]}}
			} else {
				config.Sources = nil
			}
			must(s.js().UpdateStream(s.ctx, config))
		case "nats stream info":
			time.Sleep(10 * time.Second)
		default:
			t.Fatalf("unknown step %s", match[1])
		}
	}
}

func TestTheManualUndoesAPurge(t *testing.T) {
	for _, stream := range []string{"LOG", "JOBS", "KV_live", "OBJ_live"} {
		t.Run(stream, func(t *testing.T) {
			simulate(t, func(t *testing.T, s *site, _ *memoryStore, r *points.Repository) {
				a := newApplication(s)
				s.create("LOG", `"subjects":["LOG.*"]`)
				s.create("JOBS", `"subjects":["JOBS.*"],"retention":"workqueue"`)
				filter := "" // a mirror takes its jobs out of a queue
				if stream == "JOBS" {
					filter = "JOBS.n1"
				}
				s.create("MIRROR", `"mirror":{"name":"`+stream+`","filter_subject":"`+filter+`"}`)

				write := func(name, value string) {
					switch stream {
					case "KV_live":
						must(must(s.js().KeyValue(s.ctx, "live")).PutString(s.ctx, name, value))
						a.want.Keys[name] = value
					case "OBJ_live":
						must(must(s.js().ObjectStore(s.ctx, "live")).PutString(s.ctx, name, value))
						a.want.Objects[name] = value
					default:
						s.publish(stream+"."+name, value)
					}
					time.Sleep(5 * time.Second)
				}
				write("n0", "a")
				write("n1", "b")
				check(s.backup(r, 0))
				check(s.call("STREAM.PURGE."+stream, `{}`))
				write("n1", "c")
				write("n2", "d")
				undoPurge(t, s, r, stream)
				write("n1", "e")

				a.compare(t)
				want := map[string]string{"MIRROR": "abcde", "MIRROR_OLD": "abcd"}
				switch stream {
				case "LOG":
					want[stream] = "abcde"
				case "JOBS":
					want = map[string]string{stream: "ad", "MIRROR": "be", "MIRROR_OLD": "bc"}
				}
				for name, values := range want {
					isDescription := func(payload string) bool { return len(payload) > 1 }
					if got := strings.Join(slices.DeleteFunc(s.payloads(name), isDescription), ""); got != values {
						t.Errorf("%s has %q, want %q", name, got, values)
					}
				}
			})
		})
	}
}
