package campaign

import (
	"bytes"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"html/template"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"weir/sim/fuzz"
	"weir/sim/plan"
)

// Names in the directory of a campaign.
const (
	// ReportFile is the report, a page that loads nothing else.
	ReportFile  = "report.html"
	stateFile   = "state.json"
	failuresDir = "failures"
	coverageDir = "coverage"
)

// samplesMax bounds the points of the curve in the report.
const samplesMax = 256

// state is the content of the state file. Its size does not depend on the length of the campaign.
type state struct {
	Plans    plan.Options
	From     uint64
	Corpus   fuzz.Corpus
	Origins  map[fuzz.Origin]tally
	Faults   map[string]int // by kind
	Classes  map[string]int // failures by class
	Failures []failure
	Samples  []sample
	Elapsed  time.Duration
	Busy     time.Duration // of all workers together
	Virtual  float64       // seconds
}

// tally counts runs: all, those that reached something new, and those that failed.
type tally struct{ Runs, Novel, Failed int }

type sample struct{ Runs, States int }

// failure is a failing plan that is kept. Faults and Ops are its size after shrinking.
type failure struct {
	Name, Class, Detail, Replay string
	Origin                      fuzz.Origin
	Faults, Ops                 int
}

// load reads the state of a campaign, or creates one.
func load(o *Options) (*state, error) {
	for _, dir := range []string{failuresDir, coverageDir} {
		if err := os.MkdirAll(filepath.Join(o.Dir, dir), 0o755); err != nil {
			return nil, err
		}
	}
	s := &state{Origins: map[fuzz.Origin]tally{}, Faults: map[string]int{}, Classes: map[string]int{}}
	data, err := os.ReadFile(filepath.Join(o.Dir, stateFile))
	if errors.Is(err, fs.ErrNotExist) {
		s.Plans, s.From, s.Corpus.NextSeed = o.Plans, o.From, o.From
		for _, p := range o.Past {
			s.Corpus.AddFailure(p)
		}
		return s, nil
	}
	if err == nil {
		err = json.Unmarshal(data, s)
	}
	if err != nil {
		return nil, fmt.Errorf("resume the campaign in %s: %w", o.Dir, err)
	}
	if s.Plans != o.Plans {
		return nil, fmt.Errorf("the campaign in %s was started with %+v: use the same flags, or another directory", o.Dir, s.Plans)
	}
	return s, nil
}

// Total sums the tallies of all origins.
func (s *state) Total() (total tally) {
	for _, t := range s.Origins {
		total = tally{total.Runs + t.Runs, total.Novel + t.Novel, total.Failed + t.Failed}
	}
	return total
}

// Speed describes how fast the campaign runs.
func (s *state) Speed() string {
	return fmt.Sprintf("%.0f runs a minute, %.0f virtual seconds per second of a worker",
		float64(s.Total().Runs)/max(s.Elapsed, 1).Minutes(), s.Virtual/max(s.Busy, 1).Seconds())
}

// Curve returns the samples as the points of an SVG polyline in a square of 1,000 units.
func (s *state) Curve() string {
	points := []string{"0,1000"}
	for _, p := range s.Samples {
		points = append(points, fmt.Sprintf("%d,%d", 1000*p.Runs/max(s.Total().Runs, 1), 1000-1000*p.States/max(s.Corpus.States, 1)))
	}
	return strings.Join(points, " ")
}

// addSample extends the curve. When it is full, it drops the point whose neighbours are closest to each other.
func (s *state) addSample() {
	s.Samples = append(s.Samples, sample{s.Total().Runs, s.Corpus.States})
	if len(s.Samples) <= samplesMax {
		return
	}
	span := func(i int) int { return s.Samples[i+1].Runs - s.Samples[i-1].Runs }
	densest := 1
	for i := 2; i < samplesMax; i++ {
		if span(i) < span(densest) {
			densest = i
		}
	}
	s.Samples = append(s.Samples[:densest], s.Samples[densest+1:]...)
}

//go:embed report.html
var reportSource string

// save writes the state and the report.
func (c *campaign) save() error {
	s, now := c.state, time.Now()
	s.Elapsed, c.savedAt = s.Elapsed+now.Sub(c.savedAt), now
	data, err := json.Marshal(s)
	if err != nil {
		return err
	}
	if err := replaceFile(filepath.Join(c.options.Dir, stateFile), data); err != nil {
		return err
	}
	code, err := c.coverage.summarize()
	if err != nil {
		return err
	}
	reached := fmt.Sprintf("%d states", s.Corpus.States)
	if code != nil {
		reached += fmt.Sprintf(", %v of the code", code.Total)
	}
	fmt.Fprintf(c.options.Out, "%d runs, %d failed, %s; %s\n", s.Total().Runs, s.Total().Failed, reached, s.Speed())
	var page bytes.Buffer
	view := map[string]any{"S": s, "Code": code, "Elapsed": s.Elapsed.Round(time.Second), "Hours": s.Virtual / 3600, "Now": now.Format(time.DateTime)}
	if err := template.Must(template.New("").Parse(reportSource)).Execute(&page, view); err != nil {
		return err
	}
	return replaceFile(filepath.Join(c.options.Dir, ReportFile), page.Bytes())
}

// replaceFile writes a file so that a crash leaves either the old or the new content.
func replaceFile(name string, data []byte) error {
	file, err := os.Create(filepath.Join(filepath.Dir(name), ".new"))
	if err != nil {
		return err
	}
	_, err = file.Write(data)
	if err := errors.Join(err, file.Sync(), file.Close()); err != nil {
		return err
	}
	return os.Rename(file.Name(), name)
}
