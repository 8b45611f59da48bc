package campaign

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"

	"golang.org/x/tools/cover"
)

// codeCoverage tracks the blocks of code that runs have reached. It saves the counters of each run that reached a new block, so there are
// never more files than blocks.
type codeCoverage struct {
	dir     string
	seen    map[block]bool // nil until the first counters arrive
	summary *summary       // nil when it is out of date
}

// block identifies a basic block within one build.
type block struct{ pkg, function, index uint32 }

// add takes the counters of a run, which may be nil, and returns the number of new blocks.
func (c *codeCoverage) add(counters []byte) (int, error) {
	if counters == nil {
		return 0, nil
	}
	build, blocks, err := parseCounters(counters)
	if err == nil && c.seen == nil {
		err = c.resume(build)
	}
	if err != nil {
		return 0, err
	}
	added := c.mark(blocks)
	if added == 0 {
		return 0, nil
	}
	c.summary = nil
	return added, replaceFile(filepath.Join(c.dir, fmt.Sprintf("covcounters.%s.0.%d", build, len(c.seen))), counters)
}

func (c *codeCoverage) mark(blocks []block) (added int) {
	before := len(c.seen)
	for _, b := range blocks {
		c.seen[b] = true
	}
	return len(c.seen) - before
}

// resume reads the saved counters of a build, and deletes those of other builds, which describe other code.
func (c *codeCoverage) resume(build string) error {
	c.seen = map[block]bool{}
	files, err := os.ReadDir(c.dir)
	for _, file := range files {
		kind, rest, _ := strings.Cut(file.Name(), ".")
		switch name := filepath.Join(c.dir, file.Name()); {
		case kind != "covcounters" && kind != "covmeta":
		case !strings.HasPrefix(rest, build):
			err = errors.Join(err, os.Remove(name))
		case kind == "covcounters":
			data, readErr := os.ReadFile(name)
			_, blocks, parseErr := parseCounters(data)
			c.mark(blocks)
			err = errors.Join(err, readErr, parseErr)
		}
	}
	return err
}

var errCounters = errors.New("coverage counters are damaged, or this version of Go writes them in an unknown format")

// parseCounters returns the hash of the build and the executed blocks in the output of runtime/coverage.WriteCounters. Go has no public
// reader for it, and running "go tool covdata" would take longer than a simulation. The layout is in Go's internal/coverage/defs.go.
func parseCounters(data []byte) (build string, blocks []block, err error) {
	const magic, version, varints = "\x00cwm", 1, 2
	var header struct {
		Magic         [4]byte
		Version       uint32
		Build         [16]byte
		Flavor        uint8
		_             [7]byte
		Functions     uint64
		Strings, Args uint32
	}
	in := bytes.NewBuffer(data)
	if binary.Read(in, binary.LittleEndian, &header) != nil || string(header.Magic[:]) != magic || header.Version != version || header.Flavor != varints {
		return "", nil, errCounters
	}
	in.Next(int(header.Strings) + int(header.Args))
	next := func() uint32 {
		n, readErr := binary.ReadUvarint(in)
		if readErr != nil {
			err = errCounters
		}
		return uint32(n)
	}
	for left := header.Functions; left > 0 && err == nil; left-- {
		count, pkg, function := next(), next(), next()
		for index := uint32(0); index < count && err == nil; index++ {
			if next() > 0 {
				blocks = append(blocks, block{pkg, function, index})
			}
		}
	}
	return fmt.Sprintf("%x", header.Build), blocks, err
}

// share counts statements.
type share struct{ Reached, All int }

func (s share) String() string {
	return fmt.Sprintf("%.1f%%", 100*float64(s.Reached)/float64(max(s.All, 1)))
}

func (s share) with(b cover.ProfileBlock) share {
	return share{s.Reached + min(b.Count, 1)*b.NumStmt, s.All + b.NumStmt}
}

type summary struct {
	Total    share
	Packages map[string]share
}

// summarize returns the share of statements reached, or nil if coverage is not measured. It leaves profile.txt for "go tool cover".
func (c *codeCoverage) summarize() (*summary, error) {
	if c.seen == nil || c.summary != nil {
		return c.summary, nil
	}
	name := filepath.Join(c.dir, "profile.txt")
	if text, err := exec.Command("go", "tool", "covdata", "textfmt", "-i", c.dir, "-o", name).CombinedOutput(); err != nil {
		return nil, fmt.Errorf("go tool covdata: %w: %s", err, text)
	}
	profiles, err := cover.ParseProfiles(name)
	if err != nil {
		return nil, err
	}
	c.summary = &summary{Packages: map[string]share{}}
	for _, file := range profiles {
		pkg := strings.TrimPrefix(path.Dir(file.FileName), "weir/")
		if strings.HasPrefix(pkg, "cmd/") {
			continue // The main package is instrumented only because coverage does not work otherwise.
		}
		for _, b := range file.Blocks {
			c.summary.Total, c.summary.Packages[pkg] = c.summary.Total.with(b), c.summary.Packages[pkg].with(b)
		}
	}
	return c.summary, nil
}
