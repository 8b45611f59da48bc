package docs

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	// firstCell finds the first cell of each row of a table.
	firstCell = regexp.MustCompile(`(?m)^\| ([^|]*)\|`)
	// quote finds a text in backquotes.
	quote = regexp.MustCompile("`([^`]+)`")
	// concatenation finds where one string literal continues another.
	concatenation = regexp.MustCompile(`"\s*\+\s*"`)
	// ownMetric finds the name of a metric that only Weir has, in quotes or backquotes.
	ownMetric = regexp.MustCompile("[\"`](weir_[a-z_]+)[\"`]")
)

func TestTroubleshootingQuotesWhatTheServerSays(t *testing.T) {
	source := concatenation.ReplaceAllString(readSource(t, "cmd/internal/serve", "disk", "model/rules", "node", "transport"), "")
	checked := 0
	for _, cell := range firstCell.FindAllStringSubmatch(readFile(t, "troubleshooting.md"), -1) {
		for _, text := range quote.FindAllStringSubmatch(cell[1], -1) {
			if text[1] == "/healthz" { // the heading of a column
				continue
			}
			checked++
			for part := range strings.SplitSeq(text[1], "...") {
				if !strings.Contains(source, strings.TrimSpace(part)) {
					t.Errorf("troubleshooting.md quotes %s, but the source lacks %q", text[0], part)
				}
			}
		}
	}
	if checked == 0 {
		t.Error("troubleshooting.md has no table of quotes")
	}
}

func TestMetricsPageListsWeirsOwnMetrics(t *testing.T) {
	listed := ownMetrics(readFile(t, "metrics.md"))
	served := ownMetrics(readSource(t, "node/embedded/internal/metrics"))
	if len(served) == 0 || !slices.Equal(listed, served) {
		t.Errorf("metrics.md lists\n%v\nbut the server has\n%v", listed, served)
	}
}

// ownMetrics returns the distinct names of Weir's own metrics in a text, sorted.
func ownMetrics(text string) []string {
	var names []string
	for _, match := range ownMetric.FindAllStringSubmatch(text, -1) {
		names = append(names, match[1])
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// readSource returns the Go files below some directories of the module as one text, without tests.
func readSource(t *testing.T, dirs ...string) string {
	t.Helper()
	var source strings.Builder
	for _, dir := range dirs {
		err := filepath.WalkDir(filepath.Join("..", dir), func(path string, _ fs.DirEntry, err error) error {
			if err == nil && strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go") {
				source.WriteString(readFile(t, path))
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return source.String()
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestTheCommandThatCreatesTheMQTTStreamReplicatesIt(t *testing.T) {
	page, err := os.ReadFile("mqtt.md")
	if err != nil {
		t.Fatal(err)
	}
	if command := regexp.MustCompile(`nats stream add '\$MQTT_weir'.*`).Find(page); !strings.Contains(string(command), "--replicas 3") {
		t.Errorf("%q would leave the sessions of a cluster on one server", command)
	}
}
