//go:build unix

package main

import (
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/tools/txtar"

	"weir/cmd/internal/serve"
	"weir/spec/natsserver"
	"weir/spec/soak"
)

// A script in testdata/scripts starts servers from configuration files and talks to them. It runs once with Weir and once with
// nats-server, and both must give the answers that it lists. Scripts named weir-*.txt cover what nats-server cannot do.
//
// Each line is "[until] COMMAND ARGUMENTS [-> ANSWER]"; see scriptCommands. With "until" the command is polled, for state that
// spreads between servers. A script sees the examples of the manual and the files of its own txtar archive.

const examplesDir = "../../docs/examples"

func TestScripts(t *testing.T) {
	for name, archive := range readScripts(t) {
		for _, kind := range []string{"weir", "reference"} {
			if kind == "reference" && strings.HasPrefix(name, "weir-") {
				continue
			}
			t.Run(name+"/"+kind, func(t *testing.T) {
				s := newScript(t, kind == "weir", archive)
				for n, line := range strings.Split(string(archive.Comment), "\n") {
					if line != "" && line[0] != '#' {
						s.run(n+1, line)
					}
				}
			})
		}
	}
}

func TestEveryExampleHasAScript(t *testing.T) {
	var used string
	for name, archive := range readScripts(t) {
		if !strings.HasPrefix(name, "weir-") {
			used += string(archive.Comment)
		}
	}
	examples := readExamples(t)
	for _, f := range examples {
		used += string(f.Data)
	}
	for _, f := range examples {
		if !strings.Contains(used, "start "+strings.TrimSuffix(f.Name, ".conf")+"\n") && !strings.Contains(used, "include ./"+f.Name) {
			t.Errorf("no script starts %s", f.Name)
		}
	}
}

// TestTheSecureConfigurationKeepsUsersApart takes the accounts from the manual's page, and checks what the page says of their users.
func TestTheSecureConfigurationKeepsUsersApart(t *testing.T) {
	page := must(os.ReadFile(examplesDir + "/../security.md"))(t)
	accounts := regexp.MustCompile(`(?s)accounts \{.*?system_account: SYS`).Find(page)
	// The account's quota may exceed the free space of this machine.
	config := "jetstream { max_file: 10G }\nADMIN_PASSWORD: a\nOWNER_PASSWORD: o\nTILL_PASSWORD: t\n" + string(accounts) + "\n"
	s := newScript(t, true, &txtar.Archive{Files: []txtar.File{{Name: "secure.conf", Data: []byte(config)}}})

	const violation = " -> permissions violation: permissions violation for "
	for n, line := range []string{
		"start secure",
		"connect stranger secure -> refused",
		"connect owner secure owner:o",
		"connect till secure till:t _INBOX_till",
		`request owner $JS.API.STREAM.CREATE.ORDERS {"name":"ORDERS","subjects":["orders.>"]} error -> <nil>`,
		"request till orders.new socks seq -> 1",
		"pub till refunds.new" + violation + `publish to "refunds.new"`,
		"pub till $JS.API.STREAM.MSG.GET.ORDERS" + violation + `publish to "$js.api.stream.msg.get.orders"`,
		"sub till _INBOX.>" + violation + `subscription to "_inbox.>"`,
		"sub till orders.>" + violation + `subscription to "orders.>"`,
	} {
		s.run(n+1, line)
	}
}

func succeed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func readScripts(t *testing.T) map[string]*txtar.Archive {
	files, err := filepath.Glob("testdata/scripts/*.txt")
	succeed(t, err)
	scripts := map[string]*txtar.Archive{}
	for _, file := range files {
		scripts[strings.TrimSuffix(filepath.Base(file), ".txt")], err = txtar.ParseFile(file)
		succeed(t, err)
	}
	return scripts
}

func readExamples(t *testing.T) (files []txtar.File) {
	names, err := fs.Glob(os.DirFS(examplesDir), "*.conf")
	succeed(t, err)
	for _, name := range names {
		data, err := os.ReadFile(filepath.Join(examplesDir, name))
		succeed(t, err)
		files = append(files, txtar.File{Name: name, Data: data})
	}
	return files
}

// script is the state of one run.
type script struct {
	t    *testing.T
	weir bool
	dir  string
	ca   *authority
	// ports maps the ports in configuration files to free ones.
	ports   map[string]string
	urls    map[string]string // of servers, by the names of their files
	clients map[string]*scriptClient
	// networked has the files that may make a server listen on such a port, or join a cluster.
	networked map[string]bool
	// accounts holds the JWTs that the operator command has made, by account name.
	accounts map[string]string
	// keys replaces placeholders such as SHOP_KEY and SHOP_USER_KEY with public keys.
	keys *strings.Replacer
	// signer is the operator.
	signer identity
	// timeout bounds the wait for a message in the current command.
	timeout time.Duration
}

func newScript(t *testing.T, weir bool, archive *txtar.Archive) *script {
	s := &script{t: t, weir: weir, dir: t.TempDir(), ports: map[string]string{}, urls: map[string]string{}, clients: map[string]*scriptClient{}}
	s.ca, s.keys = newAuthority(t, s.dir), strings.NewReplacer()
	s.ca.server("server")
	s.networked = map[string]bool{}
	for _, f := range append(readExamples(t), archive.Files...) {
		s.networked[f.Name] = networking.Match(f.Data)
		s.write(f.Name, s.localize(string(f.Data)))
	}
	return s
}

func (s *script) path(name string) string { return filepath.Join(s.dir, name) }

func (s *script) write(name, text string) {
	succeed(s.t, os.WriteFile(s.path(name), []byte(text), 0o600))
}

func (s *script) read(name string) string {
	data, err := os.ReadFile(s.path(name))
	succeed(s.t, err)
	return string(data)
}

var (
	examplePort = regexp.MustCompile(`\b(622\d|742\d|808\d|844\d|909\d)\b`)
	networking  = regexp.MustCompile(examplePort.String() + `|cluster|include`)
)

// localize replaces well-known ports with free ones, and relative paths with paths in the script's directory.
func (s *script) localize(text string) string {
	text = examplePort.ReplaceAllStringFunc(text, func(port string) string {
		for s.ports[port] == "" {
			candidate := strconv.Itoa(untriedPorts(1))
			if l, err := net.Listen("tcp", ":"+candidate); err == nil {
				succeed(s.t, l.Close())
				s.ports[port] = candidate
			}
		}
		return s.ports[port]
	})
	return strings.ReplaceAll(text, `"./`, `"`+s.dir+"/")
}

func (s *script) run(number int, line string) {
	text, want, _ := strings.Cut(s.keys.Replace(line), " -> ")
	text, polled := strings.CutPrefix(text, "until ")
	if s.timeout = patience; polled {
		s.timeout = 500 * time.Millisecond
	}
	args := strings.Fields(text)
	poll, deadline := time.Tick(10*time.Millisecond), time.Now().Add(2*patience)
	for {
		got, err := scriptCommands[args[0]](s, args[1:])
		if err != nil {
			got = strings.ToLower(strings.TrimPrefix(err.Error(), "nats: "))
		}
		if got == want {
			return
		}
		if !polled || (<-poll).After(deadline) {
			s.t.Fatalf("line %d: %s\ngot  %s\nwant %s", number, text, got, want)
		}
		s.timeout = min(s.timeout+10*time.Millisecond, patience) // a loaded machine may need longer
	}
}

var enablesJetStream = regexp.MustCompile(`(?m)^(jetstream|  "jetstream")`)

// start implements "start NAME": it starts a server from NAME.conf on a free client port.
func (s *script) start(args []string) (string, error) {
	name, file := args[0], s.path(args[0]+".conf")
	if s.networked[name+".conf"] {
		soak.Only(s.t, soak.Ports)
	}

	s.write(name+".conf", s.keys.Replace(s.read(name+".conf")))
	if s.weir {
		p := startServer(s.t, s.t.TempDir(), "-c", file, fmt.Sprint("-js=", enablesJetStream.MatchString(s.read(name+".conf"))))
		s.t.Cleanup(func() {
			if s.t.Failed() {
				s.t.Logf("log of %s:\n%s", name, p.log)
			}
		})
		s.urls[name] = p.url
		return "", nil
	}
	s.urls[name] = natsserver.Start(s.t, natsserver.Options{File: file}).URL()
	return "", nil
}

// check implements "check NAME": it answers whether NAME.conf is valid.
func (s *script) check(args []string) (string, error) {
	file := s.path(args[0] + ".conf")
	if s.weir {
		return fmt.Sprint(serve.Run([]string{"-t", "-c", file}) == 0), nil
	}
	return fmt.Sprint(natsserver.Accepts(s.t, file)), nil
}

// edit implements "edit FILE OLD NEW".
func (s *script) edit(args []string) (string, error) {
	s.networked[args[0]] = s.networked[args[0]] || networking.MatchString(args[2])
	s.write(args[0], strings.Replace(s.read(args[0]), s.localize(args[1]), s.localize(args[2]), 1))
	return "", nil
}

// remove implements "remove FILE".
func (s *script) remove(args []string) (string, error) { return "", os.Remove(s.path(args[0])) }
