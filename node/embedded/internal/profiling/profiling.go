// Package profiling shows what the Go runtime knows of this process: profiles, stacks and memory. It answers in the forms of the
// reference server, over HTTP and over NATS.
package profiling

import (
	"bytes"
	"encoding/json"
	"expvar"
	"fmt"
	"net/http"
	"os"
	"runtime"
	profiles "runtime/pprof"
	"slices"
	"strings"
	"time"
)

// Handler serves the profiles below /debug/pprof/, as "go tool pprof" fetches them, if the program imports net/http/pprof. Importing that
// here would publish them on every port where an embedding program serves http.DefaultServeMux.
func Handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("/debug/pprof/", func(w http.ResponseWriter, r *http.Request) {
		handler, pattern := http.DefaultServeMux.Handler(r)
		if !strings.Contains(pattern, "/debug/pprof/") {
			http.Error(w, "this program serves no profiles; it has to import net/http/pprof", http.StatusNotFound)
			return
		}
		handler.ServeHTTP(w, r)
	})
	mux.HandleFunc("/debug/pprof/cmdline", commandLine) // that of package pprof shows passwords
	return mux
}

// commandLine answers with the arguments of this process, divided by zero bytes.
func commandLine(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	_, _ = w.Write([]byte(strings.Join(withoutSecrets(os.Args), "\x00"))) // ignore write errors: the client has gone
}

// SetBlockRate samples one blocking event per rate nanoseconds blocked; 0 disables the profile.
func SetBlockRate(rate int) { runtime.SetBlockProfileRate(rate) }

// DurationMax is the longest CPU profile that Take makes.
const DurationMax = 15 * time.Second

// Request is the body of a request for a profile.
type Request struct {
	// Name is "cpu" or the name of a profile of the runtime.
	Name string `json:"name"`
	// Debug is the form: 0 for pprof, 1 and more for people.
	Debug int `json:"debug"`
	// Duration is how long a CPU profile takes.
	Duration time.Duration `json:"duration,omitempty"`
}

// Profile is the answer: Data, or an error.
type Profile struct {
	Data  []byte `json:"profile"`
	Error string `json:"error,omitempty"`
}

// Take makes a profile. It blocks for the duration of a CPU profile.
func Take(r *Request) Profile {
	failed := func(format string, args ...any) Profile { return Profile{Error: fmt.Sprintf(format, args...)} }
	var out bytes.Buffer
	switch r.Name {
	case "":
		return failed("Profile name not specified")
	case "cpu":
		if r.Duration <= 0 || r.Duration > DurationMax {
			return failed("Duration %s should be between 0s and 15s", r.Duration)
		}
		if err := profiles.StartCPUProfile(&out); err != nil {
			return failed("Failed to start CPU profile: %s", err)
		}
		time.Sleep(r.Duration)
		profiles.StopCPUProfile()
	default:
		p := profiles.Lookup(r.Name)
		if p == nil {
			return failed("Profile %q not found", r.Name)
		}
		if err := p.WriteTo(&out, r.Debug); err != nil {
			return failed("Profile %q error: %s", r.Name, err)
		}
	}
	return Profile{Data: out.Bytes()}
}

// Vars are the variables that package expvar publishes in every process.
type Vars struct {
	// Memory are the statistics of the memory.
	Memory json.RawMessage `json:"memstats"`
	// CommandLine is the command line with secrets redacted.
	CommandLine []string `json:"cmdline"`
}

// ReadVars returns them as they are now.
func ReadVars() Vars {
	return Vars{Memory: json.RawMessage(expvar.Get("memstats").String()), CommandLine: withoutSecrets(os.Args)}
}

// hidden replaces a secret.
const hidden = "[REDACTED]"

// withoutSecrets returns a command line without passwords and tokens, which are values of flags and parts of URLs.
func withoutSecrets(args []string) []string {
	shown := slices.Clone(args)
	for i := 1; i < len(shown); i++ {
		name, value, joined := strings.Cut(strings.TrimLeft(shown[i], "-"), "=")
		secret := strings.HasPrefix(shown[i], "-") && (name == "pass" || name == "auth" || name == "user")
		switch {
		case secret && joined:
			shown[i] = strings.TrimSuffix(shown[i], value) + hidden
		case secret && i+1 < len(shown):
			i++
			shown[i] = hidden
		case strings.Contains(shown[i], "@"):
			shown[i] = hidden
		}
	}
	return shown
}

// stacksMax bounds the text of Stacks.
const stacksMax = 64 << 20

// Stacks returns the stacks of all goroutines as text.
func Stacks() []byte {
	for size := 1 << 20; ; size *= 2 {
		text := make([]byte, size)
		if n := runtime.Stack(text, true); n < size || size >= stacksMax {
			return text[:n]
		}
	}
}
