package bubble

import (
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
)

// goroutine is an entry of a stack dump. Go tells in no other way what a goroutine waits for, and does not promise to keep the text. The
// tests of this package and of faultgen therefore provoke each kind of standstill and leak.
type goroutine struct {
	bubble uint64 // 0 outside
	state  string // such as "running", "IO wait" or "sleep (durable)"
	text   string
}

var header = regexp.MustCompile(`^goroutine [^[]*\[([^,\]]*)(?:.*, synctest bubble (\d+))?`)

func parse(text string) goroutine {
	g := goroutine{text: strings.TrimSpace(text)}
	line, _, _ := strings.Cut(text, "\n")
	if match := header.FindStringSubmatch(line); match != nil {
		g.state = match[1]
		g.bubble, _ = strconv.ParseUint(match[2], 10, 64) // 0 if there is no number
	}
	return g
}

// self returns the calling goroutine, with only the beginning of its text.
func self() goroutine {
	buffer := make([]byte, 256)
	return parse(string(buffer[:runtime.Stack(buffer, false)]))
}

// goroutines returns the goroutines inside a bubble and all others, at one instant. It leaves out the caller. The goroutines with which
// synctest runs the bubble count as outside.
func goroutines(bubble uint64) (inside, outside []goroutine) {
	for _, text := range strings.Split(dump(), "\n\n")[1:] {
		switch g := parse(text); {
		case g.bubble != bubble, g.calls("testing/synctest.Test"):
			outside = append(outside, g)
		default:
			inside = append(inside, g)
		}
	}
	return inside, outside
}

func dump() string {
	const usualStackBytes = 2 << 10
	for size := usualStackBytes * runtime.NumGoroutine(); ; size *= 2 {
		buffer := make([]byte, size)
		if n := runtime.Stack(buffer, true); n < size {
			return string(buffer[:n])
		}
	}
}

func (g goroutine) durablyBlocked() bool { return strings.Contains(g.state, "(durable)") }

func (g goroutine) waitsForMutex() bool { return hasPrefix(g.state, "sync.Mutex.", "sync.RWMutex.") }

// works reports whether the goroutine computes, or waits only for a processor or the garbage collector.
func (g goroutine) works() bool {
	return hasPrefix(g.state, "running", "runnable", "preempted", "copystack", "semacquire", "GC assist", "wait for GC", "garbage collection")
}

// runsTest reports whether the goroutine runs a test in real time, and waits neither for other tests nor for a mutex.
func (g goroutine) runsTest() bool {
	if g.bubble != 0 || !g.calls("testing.tRunner") || g.waitsForMutex() {
		return false
	}
	return !hasPrefix(g.callers()[0], "testing.")
}

// calls reports whether the stack has a function whose full name begins with the prefix.
func (g goroutine) calls(prefix string) bool { return strings.Contains(g.text, "\n"+prefix) }

// callers returns the functions on the stack, the innermost first, without those in which the standard library implements waiting.
func (g goroutine) callers() []string {
	return slices.DeleteFunc(strings.Split(g.text, "\n")[1:], func(line string) bool {
		return hasPrefix(line, "\t", "created by ", "runtime.", "internal/", "sync.", "time.", "net.(*pipe)")
	})
}

// creator returns the function that has started the goroutine.
func (g goroutine) creator() string {
	_, line, _ := strings.Cut(g.text, "\ncreated by ")
	line, _, _ = strings.Cut(line, "\n")
	function, _, _ := strings.Cut(line, " in goroutine ")
	return function
}

// inNATS reports whether a function belongs to nats.go. The names of a package's functions escape a dot in the last element of its path.
func inNATS(function string) bool {
	return hasPrefix(function, "github.com/nats-io/nats%2ego.", "github.com/nats-io/nats.go/")
}

func hasPrefix(text string, prefixes ...string) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(text, prefix) })
}

func stacksOf(goroutines []goroutine) string {
	var texts []string
	for _, g := range goroutines {
		texts = append(texts, g.text)
	}
	return strings.Join(texts, "\n\n")
}
