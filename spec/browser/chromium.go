//go:build unix

package browser

import (
	"bufio"
	"encoding/json"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"
)

// The widths of windows, in pixels.
const (
	Phone   = 390
	Desktop = 1280
)

type params = map[string]any

// Tab is one tab of Chromium, driven by the DevTools protocol over a pipe. It waits for events, never for a time.
type Tab struct {
	t        *testing.T
	requests *os.File
	answers  *bufio.Reader
	session  string
	lastID   int
	loaded   bool
}

// message is an answer or an event.
type message struct {
	ID                    int
	Method                string
	Params, Result, Error json.RawMessage
}

func (b *Tab) check(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatalf("chromium: %v", err)
	}
}

// Start starts a browser that ends with the test. It skips the test if Chromium is not installed.
func Start(t *testing.T) *Tab {
	chromium, err := exec.LookPath("chromium")
	if err != nil || testing.Short() {
		t.Skip("starts chromium, which has to be on the PATH")
	}
	b := &Tab{t: t}

	// Not t.TempDir, which fails the test if a dying process of the browser still writes there.
	profile, err := os.MkdirTemp("", "chromium")
	b.check(err)
	t.Cleanup(func() { _ = os.RemoveAll(profile) })

	cmd := exec.Command(chromium, "--headless", "--remote-debugging-pipe", "--user-data-dir="+profile, "--disable-gpu", "--disable-quic",
		"--disable-dev-shm-usage", "--no-first-run", "--disable-background-networking", "--disable-component-update", "--disable-sync",
		"--disable-extensions", "--no-startup-window", "--hide-scrollbars", "--no-proxy-server",
		"--host-resolver-rules=MAP *.test 127.0.0.1, MAP localhost 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1")
	if os.Geteuid() == 0 {
		cmd.Args = append(cmd.Args, "--no-sandbox") // it does not start as root otherwise
	}
	in, requests, err := os.Pipe()
	b.check(err)
	answers, out, err := os.Pipe()
	b.check(err)
	cmd.ExtraFiles = []*os.File{in, out}
	cmd.Env = append(os.Environ(), "TMPDIR="+profile)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	b.check(cmd.Start())
	t.Cleanup(func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		_, _, _ = cmd.Wait(), requests.Close(), answers.Close()
	})
	b.check(in.Close())
	b.check(out.Close())
	b.check(answers.SetReadDeadline(time.Now().Add(30 * time.Minute))) // for the whole test; it only ends a browser that hangs
	b.requests, b.answers = requests, bufio.NewReader(answers)

	var tab struct{ TargetID, SessionID string }
	b.call("Target.createTarget", params{"url": "about:blank"}, &tab)
	b.call("Target.attachToTarget", params{"targetId": tab.TargetID, "flatten": true}, &tab)
	b.session = tab.SessionID
	for _, domain := range []string{"Page", "Runtime", "Log"} {
		b.call(domain+".enable", params{}, nil)
	}
	return b
}

// receive reads a message. An exception, a dialog or a breach of the security policy ends the test.
func (b *Tab) receive() (m message) {
	b.t.Helper()
	text, err := b.answers.ReadBytes(0)
	b.check(err)
	b.check(json.Unmarshal(text[:len(text)-1], &m))

	var event struct {
		Entry struct{ Level, Source string }
		Frame struct{ URL string }
	}
	_ = json.Unmarshal(m.Params, &event) // other messages have other fields
	complains := event.Entry.Level == "error" && event.Entry.Source != "network"
	if complains || m.Error != nil || m.Method == "Runtime.exceptionThrown" || m.Method == "Page.javascriptDialogOpening" {
		b.t.Fatalf("chromium: %s", text)
	}
	b.loaded = b.loaded || m.Method == "Page.frameNavigated" && event.Frame.URL != "about:blank"
	return m
}

func (b *Tab) call(method string, p params, result any) {
	b.t.Helper()
	b.lastID++
	request := params{"id": b.lastID, "method": method, "params": p}
	if b.session != "" {
		request["sessionId"] = b.session
	}
	text, err := json.Marshal(request)
	b.check(err)
	_, err = b.requests.Write(append(text, 0))
	b.check(err)

	m := b.receive()
	for m.ID != b.lastID {
		m = b.receive()
	}
	if result != nil {
		b.check(json.Unmarshal(m.Result, result))
	}
}

// IgnoreLog lets the test go on when the browser reports an error, such as an answer that it withholds from the page.
func (b *Tab) IgnoreLog() { b.call("Log.disable", params{}, nil) }

// Open loads a document, and waits for its frames.
func (b *Tab) Open(url string) {
	b.loaded = false
	b.call("Page.navigate", params{"url": url}, nil)
	for !b.loaded {
		b.receive()
	}
	b.Run(`async () => { if (document.readyState !== 'complete') await new Promise(wake => addEventListener('load', wake)) }`)
}

// Run calls a JavaScript function, which may be async, and returns the string that it returns.
func (b *Tab) Run(function string, args ...string) string {
	b.t.Helper()
	list, err := json.Marshal(append([]string{}, args...))
	b.check(err)

	var answer struct {
		Result           struct{ Value string }
		ExceptionDetails json.RawMessage
	}
	b.call("Runtime.evaluate", params{"expression": "(" + function + ")(..." + string(list) + ")", "awaitPromise": true}, &answer)
	if answer.ExceptionDetails != nil {
		b.t.Fatalf("%s with %q: %s", function, args, answer.ExceptionDetails)
	}
	return answer.Result.Value
}

// Emulate sets the width of the window, and the colour scheme: "light" or "dark".
func (b *Tab) Emulate(width int, scheme string) {
	b.Resize(width, 600)
	b.call("Emulation.setEmulatedMedia", params{"features": []params{{"name": "prefers-color-scheme", "value": scheme}}}, nil)
}

// Resize sets the size of the window.
func (b *Tab) Resize(width, height int) {
	b.call("Emulation.setDeviceMetricsOverride", params{"width": width, "height": height, "deviceScaleFactor": 1, "mobile": false}, nil)
}

// Photograph saves a picture of the whole page.
func (b *Tab) Photograph(file string) {
	var picture struct{ Data []byte }
	b.call("Page.captureScreenshot", params{"captureBeyondViewport": true}, &picture)
	b.check(os.WriteFile(file, picture.Data, 0o644))
}
