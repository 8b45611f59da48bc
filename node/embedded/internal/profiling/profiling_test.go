package profiling

import (
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestCommandLinesAreShownWithoutSecrets(t *testing.T) {
	shown := withoutSecrets([]string{"weir", "-p", "4222", "--user", "u", "-pass", "p", "--auth=t", "--routes", "nats://a:b@c:1", "-js", "--pass"})
	want := []string{"weir", "-p", "4222", "--user", hidden, "-pass", hidden, "--auth=" + hidden, "--routes", hidden, "-js", "--pass"}
	if !slices.Equal(shown, want) {
		t.Errorf("%q", shown)
	}
}

func TestCommandLineIsServedWithoutSecrets(t *testing.T) {
	args := os.Args
	defer func() { os.Args = args }()
	os.Args = []string{"weir", "--pass", "s3cret", "-js"}
	answer := httptest.NewRecorder()
	Handler().ServeHTTP(answer, httptest.NewRequest("GET", "/debug/pprof/cmdline", nil))
	if got, want := answer.Body.String(), "weir\x00--pass\x00"+hidden+"\x00-js"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestProfilesAreTakenOrRefused(t *testing.T) {
	for _, c := range []struct {
		request Request
		text    string // of the profile, or of the error
	}{
		{Request{Name: "goroutine", Debug: 1}, "goroutine profile"},
		{Request{}, "Profile name not specified"},
		{Request{Name: "nix"}, `Profile "nix" not found`},
		{Request{Name: "cpu"}, "Duration 0s should be between 0s and 15s"},
		{Request{Name: "cpu", Duration: time.Hour}, "Duration 1h0m0s should be between 0s and 15s"},
	} {
		if p := Take(&c.request); !strings.Contains(string(p.Data)+p.Error, c.text) {
			t.Errorf("%+v: %q %q", c.request, p.Data, p.Error)
		}
	}
}
