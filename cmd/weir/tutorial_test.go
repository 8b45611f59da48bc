//go:build unix

package main

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"weir/spec/gate"
	"weir/spec/soak"
)

// shownCommand is a command of the tutorial or the README, with the lines of output that the page shows.
type shownCommand struct {
	command string
	output  []string
}

// readCommands returns the commands of a page that follow a prompt.
func readCommands(t *testing.T, page string) (steps []shownCommand) {
	inOutput := false
	for line := range strings.Lines(string(must(os.ReadFile(page))(t))) {
		text := strings.TrimSpace(line)
		switch {
		case strings.HasPrefix(line, "    $ "):
			steps = append(steps, shownCommand{command: strings.TrimPrefix(text, "$ ")})
			inOutput = true
		case text == "" || text == "...":
		case !strings.HasPrefix(line, "    "):
			inOutput = false
		case inOutput:
			last := &steps[len(steps)-1]
			last.output = append(last.output, text)
		}
	}
	return steps
}

var (
	// variesByRun finds dates, times of day, durations, server names, ports, process IDs and the lag of a replica.
	variesByRun = regexp.MustCompile(`\d{4}-\d\d-\d\d|\d\d:\d\d:\d\d|([\d.]+(ns|µs|ms|s|m))+\b|\bn\d\b|:\d{4,5}|pid \d+|\d+ operations?`)
	// variesByVersion finds the counts, times and hashes of a simulation.
	variesByVersion = regexp.MustCompile(`\b[0-9a-f]{16}\b|\d[\d.ms]*`)
)

// missingLine returns a line that the page shows and the real output lacks, or "". The order is free, because that of replicas varies.
func (s *shownCommand) missingLine(output string) string {
	varies := variesByRun
	if strings.HasPrefix(s.command, "weir sim ") {
		varies = variesByVersion
	}
	shape := func(line string) string { return strings.Join(strings.Fields(varies.ReplaceAllString(line, "_")), " ") }

	var printed []string
	for line := range strings.Lines(output) {
		printed = append(printed, shape(line))
	}
	for _, line := range s.output {
		i := slices.Index(printed, shape(line))
		if i < 0 {
			return line
		}
		printed = slices.Delete(printed, i, i+1)
	}
	return ""
}

// shellSession is a shell that keeps its variables from one command to the next.
type shellSession struct {
	t      *testing.T
	input  io.Writer
	pipe   *os.File
	output *bufio.Reader
}

// openTerminal starts a shell in dir, in which weir is the test binary.
func openTerminal(t *testing.T, dir string) *shellSession {
	bin := t.TempDir()
	succeed(t, os.Symlink(must(os.Executable())(t), filepath.Join(bin, "weir")))
	read, write, err := os.Pipe()
	succeed(t, err)

	shell := exec.Command("sh")
	shell.Dir = dir
	shell.Env = []string{"PATH=" + bin + ":" + os.Getenv("PATH"), "HOME=" + dir, asCommand + "=1"}
	shell.Stdout = write
	shell.Stderr = write
	shell.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	input := must(shell.StdinPipe())(t)
	succeed(t, shell.Start())
	succeed(t, write.Close())

	t.Cleanup(func() {
		_ = syscall.Kill(-shell.Process.Pid, syscall.SIGKILL) // with the server that the tutorial starts in the background
		_ = shell.Wait()
		_ = read.Close()
	})
	return &shellSession{t: t, input: input, pipe: read, output: bufio.NewReader(read)}
}

// run returns the output of a command, and whether it succeeded.
func (term *shellSession) run(command string) (output string, succeeded bool) {
	const marker = "exit code of the step: "
	must(fmt.Fprintf(term.input, "{ %s\n} </dev/null\necho \"%s$?\"\n", command, marker))(term.t)
	succeed(term.t, term.pipe.SetReadDeadline(time.Now().Add(patience)))
	for {
		line, err := term.output.ReadString('\n')
		if err != nil {
			term.t.Fatalf("%s: %v\n%s", command, err, output)
		}
		if code, ended := strings.CutPrefix(line, marker); ended {
			return output, code == "0\n"
		}
		output += line
	}
}

// writeTutorialPlan saves the plan of the tutorial, as its reader does.
func writeTutorialPlan(t *testing.T, dir string) {
	_, plan, _ := strings.Cut(string(must(os.ReadFile("../../docs/tutorial.md"))(t)), "```yaml\n")
	plan, _, _ = strings.Cut(plan, "```")
	succeed(t, os.WriteFile(filepath.Join(dir, "failover.yaml"), []byte(plan), 0o600))
}

func TestTutorialSimulatesAFailover(t *testing.T) {
	gate.Only(t, "simulates a whole run")
	dir := t.TempDir()
	writeTutorialPlan(t, dir)
	steps := readCommands(t, "../../docs/tutorial.md")
	step := steps[len(steps)-1]

	output, succeeded := openTerminal(t, dir).run(step.command)
	if missing := step.missingLine(output); !succeeded || missing != "" {
		t.Errorf("%s\nsucceeded: %v; missing line: %q; output:\n%s", step.command, succeeded, missing, output)
	}
}

// TestManualTutorial types the commands of the tutorial, and compares their output with the page. Only the ports are different.
func TestManualTutorial(t *testing.T) {
	soak.Only(t, soak.Elections)
	if _, err := exec.LookPath("nats"); err != nil {
		t.Skip("the nats tool is not installed; run make manual")
	}

	steps := readCommands(t, "../../docs/tutorial.md")
	if len(steps) < 2 || steps[0].command != "weir cluster" {
		t.Fatalf("the tutorial does not begin with weir cluster: %q", steps)
	}
	cluster := startCluster(t, 3)
	if line := steps[0].missingLine(cluster.log.String()); line != "" {
		t.Errorf("weir cluster does not print %q", line)
	}

	dir := t.TempDir()
	succeed(t, os.Mkdir(filepath.Join(dir, "data"), 0o755))
	succeed(t, os.Symlink(cluster.dir, filepath.Join(dir, "data", "cluster")))
	writeTutorialPlan(t, dir)
	term := openTerminal(t, dir)
	urls := strings.NewReplacer("nats://127.0.0.1:4222", cluster.urls[0], "nats://127.0.0.1:4223", cluster.urls[1], "nats://127.0.0.1:4224", cluster.urls[2])

	for _, step := range steps[1:] {
		// A reader is slower than an election or a catch-up. The test polls for these where the tutorial looks at the replicas.
		polled := strings.HasPrefix(step.command, "nats stream info ")
		deadline := time.Now().Add(patience)
		for tick := time.Tick(100 * time.Millisecond); ; <-tick {
			output, succeeded := term.run(urls.Replace(step.command))
			missing := step.missingLine(output)
			if succeeded && missing == "" {
				break
			}
			if !polled || time.Now().After(deadline) {
				t.Fatalf("%s\nsucceeded: %v; missing line: %q; output:\n%s", step.command, succeeded, missing, output)
			}
		}
	}
	if page := must(os.ReadFile(filepath.Join(dir, "run.html")))(t); !strings.Contains(string(page), "<title>Weir, seed 2</title>") {
		t.Error("run.html does not show seed 2")
	}
}
