package docs

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// namedPage matches the name of a page, as `weir help` takes it or as a path from the root of the module.
const namedPage = "[`\"]?(?:weir help ([a-z]+(?:-[a-z]+)*)|(docs/[a-z/-]+\\.md|\\b(?:ARCHITECTURE|CONTRIBUTING)\\.md))"

var (
	// pointer finds a page, with the heading that may be quoted before it, and the anchor that may follow it.
	pointer = regexp.MustCompile(`(?:"([A-Z][^"]*)" (?:in|of) )?` + namedPage + `(?:#([a-z0-9_-]+))?`)
	// continuation finds the break between two lines of one comment, or between two parts of one string.
	continuation = regexp.MustCompile(`\n[ \t]*(?://|#)[ \t]*|"\s*\+\s*"`)
)

// verbsOfHelp follow "weir help" in sentences about the command itself.
var verbsOfHelp = []string{"lists", "prints"}

// brokenPointers returns a sentence for each pointer of a text that leads nowhere.
func brokenPointers(text string, pages []Page) (broken []string, checked int) {
	text = strings.ReplaceAll(text, `\"`, `"`)
	text = continuation.ReplaceAllStringFunc(text, func(joint string) string {
		if strings.HasPrefix(joint, "\n") {
			return " "
		}
		return ""
	})

	for line := range strings.Lines(text) {
		// The pattern has no literal prefix, so it would take seconds to search all lines.
		if !mentionsPage(line) {
			continue
		}
		for _, match := range pointer.FindAllStringSubmatch(line, -1) {
			quoted, topic, file, anchor := match[1], match[2], match[3], match[4]
			if slices.Contains(verbsOfHelp, topic) {
				continue
			}

			checked++
			page, found := pointedPage(topic, file, pages)
			switch {
			case !found:
				broken = append(broken, fmt.Sprintf("there is no page %s", topic+file))
			case quoted != "" && !strings.Contains(page, "# "+quoted+"\n"):
				broken = append(broken, fmt.Sprintf("%s has no heading %q", topic+file, quoted))
			case anchor != "" && !hasSection(page, anchor):
				broken = append(broken, fmt.Sprintf("%s has no section #%s", topic+file, anchor))
			}
		}
	}
	return broken, checked
}

func mentionsPage(text string) bool {
	return strings.Contains(text, "weir help") || strings.Contains(text, ".md")
}

func pointedPage(topic, file string, pages []Page) (text string, found bool) {
	if file != "" {
		content, err := os.ReadFile(filepath.Join("..", file))
		return string(content), err == nil
	}
	if i := slices.IndexFunc(pages, func(p Page) bool { return p.Topic == topic }); i >= 0 {
		return pages[i].Text, true
	}
	return "", false
}

// sourceFiles returns the files of the module, apart from documents, recorded data, and the tests that have wrong pointers on purpose.
func sourceFiles(t *testing.T) (files []string) {
	t.Helper()
	exempt := []string{"docs/pointers_test.go", "docs/terminal_test.go", "cmd/weir/help.go", "cmd/weir/help_test.go"}
	roots := []string{
		".ci", "Dockerfile", "Makefile", "maintainers.mk", "cmd", "deploy", "disk", "docs", "examples", "linearizability", "model", "node",
		"sim", "spec", "transport",
	}

	for _, root := range roots {
		err := fs.WalkDir(os.DirFS(".."), root, func(file string, entry fs.DirEntry, err error) error {
			switch {
			case err != nil:
				return err
			case entry.Name() == "testdata":
				return fs.SkipDir
			case entry.Type().IsRegular() && filepath.Ext(file) != ".md" && !slices.Contains(exempt, file):
				files = append(files, file)
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return files
}

func TestPointersToTheManualLeadSomewhere(t *testing.T) {
	pages := Pages()
	total := 0
	for _, file := range sourceFiles(t) {
		text := readFile(t, filepath.Join("..", file))
		if !mentionsPage(text) {
			continue
		}

		broken, checked := brokenPointers(text, pages)
		for _, reason := range broken {
			t.Errorf("%s: %s", file, reason)
		}
		total += checked
	}
	if total < 100 {
		t.Errorf("only %d pointers were found", total)
	}
}

func TestBrokenPointersAreFound(t *testing.T) {
	pages := []Page{{Topic: "backup", Text: "# Backup\n\n## Keeping points\n"}}
	for text, want := range map[string]string{
		"see `weir help backup`; weir help lists all":              "",
		`"see \"Keeping points\" in weir help backup"`:             "",
		`// "Start" in docs/index.md, and docs/index.md#start`:     "",
		"Command: \"weir help bakup\",":                            "there is no page bakup",
		"// See weir help\n\t// zones.":                            "there is no page zones",
		"# docs/gone.md has the steps.":                            "there is no page docs/gone.md",
		"\"see \\\"Keeping\\\" in \" +\n\t\"`weir help backup`\"":  `backup has no heading "Keeping"`,
		"// It is late (\"Late\n// workers\" in CONTRIBUTING.md).": `CONTRIBUTING.md has no heading "Late workers"`,
		"runbook_url: docs/index.md#finish":                        "docs/index.md has no section #finish",
	} {
		broken, checked := brokenPointers(text, pages)
		if got := strings.Join(broken, "; "); got != want || checked == 0 {
			t.Errorf("%s: %d pointers give %q, want %q", text, checked, got, want)
		}
	}
}
