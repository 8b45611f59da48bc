//go:build unix

package main

import (
	"context"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"weir/spec/gate"

	"weir/docs"
	"weir/node/embedded/flags"
	"weir/spec/soak"
)

// quoted finds the commands of a page: lines of code blocks without their comments, and inline code.
var quoted = regexp.MustCompile("(?m)^    (?:\\$ |\\./)?((?:weir|nats|make) [-a-z].*?)(?: +#.*| &)?$|`((?:weir|nats|make) [^`]+)`")

// manualCommand is a command that a page shows.
type manualCommand struct {
	line string
	// inline commands may be no more than the name of a command or a flag.
	inline bool
}

// manualCommands returns the commands of the README and of each page, in their order.
func manualCommands(t *testing.T) map[string][]manualCommand {
	readme, err := os.ReadFile("../../README.md")
	if err != nil {
		t.Fatal(err)
	}
	pages := map[string][]manualCommand{}
	for _, page := range append(docs.Pages(), docs.Page{Topic: "README", Text: string(readme)}) {
		for _, match := range quoted.FindAllStringSubmatch(strings.ReplaceAll(page.Text, "\\\n", ""), -1) {
			pages[page.Topic] = append(pages[page.Topic], manualCommand{line: match[1] + match[2], inline: match[1] == ""})
		}
	}
	return pages
}

var singleQuoted = regexp.MustCompile(`'[^']*'`)

// unknownWord returns the first command or flag among the arguments that weir does not have, or "".
func unknownWord(root *cobra.Command, line string) string {
	args := strings.Fields(singleQuoted.ReplaceAllString(line, "TEXT"))
	if end := slices.Index(args, "--"); end >= 0 {
		args = args[:end]
	}
	known := func(name string) bool { return flags.FlagSet().Lookup(name) != nil }
	if first := args[0]; first != "serve" && !strings.HasPrefix(first, "-") {
		c, _, err := root.Find(args)
		if err != nil {
			return first
		}
		c.InitDefaultHelpFlag()
		known = func(name string) bool {
			return c.Flag(name) != nil || len(name) == 1 && c.Flags().ShorthandLookup(name) != nil
		}
	}
	for _, arg := range args {
		name, _, _ := strings.Cut(strings.TrimLeft(arg, "-"), "=")
		if strings.HasPrefix(arg, "-") && name != "1" && !known(name) { // -1 is a port
			return arg
		}
	}
	return ""
}

func TestManualNamesCommandsFlagsAndTargetsThatExist(t *testing.T) {
	root := rootCommand()
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd()

	for line, want := range map[string]string{"recover x": "recover", "sim --sedes 1": "--sedes", "-js -store x": "-store", "check --fault 'a -b'": ""} {
		if got := unknownWord(root, line); got != want {
			t.Errorf("%s: %q is found, want %q", line, got, want)
		}
	}
	makefiles := string(must(os.ReadFile("../../Makefile"))(t)) + string(must(os.ReadFile("../../maintainers.mk"))(t))
	for topic, commands := range manualCommands(t) {
		for _, c := range commands {
			switch program, args, _ := strings.Cut(c.line, " "); program {
			case "weir":
				if word := unknownWord(root, args); word != "" {
					t.Errorf("%s: `%s`: weir has no %s", topic, c.line, word)
				}
			case "make":
				if target := strings.Fields(args)[0]; !strings.Contains(makefiles, "\n"+target+":") {
					t.Errorf("%s: `%s`: there is no such target", topic, c.line)
				}
			}
		}
	}
}

// runnable matches the commands that need only a server or two and take a moment. The others run for minutes, serve until they are stopped,
// or need a cluster that has failed.
var runnable = regexp.MustCompile(`^(nats (--js-domain \w+ )?(stream|consumer|pub|kv|object|trace) |nats backup .*backups/[a-z]+( --force)?$|` +
	`weir (-v$|-t -c |health|import --from |can-stop http://\S+$|sim .*--(replay|seed) \d+ --html ))`)

// needsCluster matches those of them that a single server refuses.
var needsCluster = regexp.MustCompile(`^nats (stream|consumer) cluster `)

// TestManualCommandsRun runs the commands of each page in their order, against a new server. Those of the nats tool need it in the PATH,
// which `make manual` sees to.
func TestManualCommandsRun(t *testing.T) {
	gate.Only(t, "runs the commands of the whole manual")

	pages := manualCommands(t)
	for _, program := range []string{"weir", "nats"} {
		t.Run(program, func(t *testing.T) {
			if program == "nats" {
				soak.Only(t, soak.Machine)
				if _, err := exec.LookPath("nats"); err != nil {
					t.Skip("the nats tool is not installed; run make manual")
				}
			}
			ran := 0
			seen := map[string]bool{}
			// A command that several pages show runs under the first.
			for _, topic := range slices.Sorted(maps.Keys(pages)) {
				if topic == "tutorial" {
					continue // it needs a cluster; see TestManualTutorial
				}
				var lines []string
				for _, c := range pages[topic] {
					complete := !c.inline || program == "weir" || strings.Contains(c.line, "backups/")
					fitsOneServer := runnable.MatchString(c.line) && !needsCluster.MatchString(c.line)
					if complete && strings.HasPrefix(c.line, program) && fitsOneServer && !seen[c.line] {
						lines = append(lines, c.line)
						seen[c.line] = program == "weir" // those of nats build on each other
					}
				}
				if len(lines) > 0 {
					t.Run(topic, func(t *testing.T) { runPage(t, lines) })
				}
				ran += len(lines)
			}
			if ran < 8 {
				t.Errorf("only %d commands were found", ran)
			}
		})
	}
}

var (
	importSource = regexp.MustCompile(`--from \S+`)
	importTarget = regexp.MustCompile(`--to \S+`)
	configFile   = regexp.MustCompile(`(-c|--test_reload) \S+`)
	monitorPort  = regexp.MustCompile(`http://\S+:822[23]`)
)

// runPage runs commands in a shell, with the addresses and files of the test in place of those of the manual.
func runPage(t *testing.T, lines []string) {
	dir := t.TempDir()
	config := filepath.Join(dir, "weir.conf")
	if err := os.WriteFile(config, []byte("jetstream { domain: weir }"), 0o600); err != nil {
		t.Fatal(err)
	}
	s := startServer(t, dir, "-c", config)
	copiesData := slices.ContainsFunc(lines, func(line string) bool { return strings.Contains(line, "backup") || strings.Contains(line, "import") })
	beginsWithPurge := strings.HasPrefix(lines[0], "nats stream purge ")
	if copiesData || beginsWithPurge { // such pages assume that the stream exists
		nc := s.connect()
		for _, request := range [][2]string{{"$JS.API.STREAM.CREATE.ORDERS", `{"name":"ORDERS"}`}, {"ORDERS", "hello"}} {
			if _, err := nc.Request(request[0], []byte(request[1]), patience); err != nil {
				t.Fatal(err)
			}
		}
	}
	for _, line := range lines {
		target := s
		if strings.Contains(line, " restore ") || strings.Contains(line, " import ") {
			target = startServer(t, t.TempDir())
		}
		script := importSource.ReplaceAllLiteralString(line, "--from "+s.url)
		script = importTarget.ReplaceAllLiteralString(script, "--to "+target.url)
		script = configFile.ReplaceAllString(script, "${1} "+config)
		script = monitorPort.ReplaceAllLiteralString(script, s.http)
		script = strings.ReplaceAll(script, "--replicas 3", "--replicas 1") // the test has one server
		if script == "weir health" {
			script += " " + s.http
		}
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		cmd := exec.CommandContext(ctx, "sh", "-c", `weir() { "$0" "$@"; }; `+script, must(os.Executable())(t))
		cmd.Dir = dir
		cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + dir, "NATS_URL=" + target.url, asCommand + "=1"}
		out, err := cmd.CombinedOutput()
		cancel()
		if err != nil {
			t.Errorf("%s: %v\n%s", line, err, out)
		}
		if target != s {
			stored, err := target.connect().Request("$JS.API.STREAM.INFO.ORDERS", nil, patience)
			if err != nil || !strings.Contains(string(stored.Data), `"messages":1,`) {
				t.Errorf("%s: the message has not arrived: %v", line, err)
			}
		}
	}
}
