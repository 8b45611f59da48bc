package docs

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// topicReference finds `weir help TOPIC` in documents.
var topicReference = regexp.MustCompile("weir help ([a-z]+(?:-[a-z]+)*)")

func TestPagesHaveTitlesAndReferToPagesThatExist(t *testing.T) {
	topics := map[string]bool{}
	for _, page := range Pages() {
		topics[page.Topic] = true
		if !strings.HasPrefix(page.Text, "# "+page.Title+"\n") || page.Title == "" {
			t.Errorf("%s begins with %.40q, want a heading", page.Topic, page.Text)
		}
	}
	readme, err := os.ReadFile("../README.md")
	if err != nil {
		t.Fatal(err)
	}
	texts := map[string]string{"README.md": string(readme)}
	for _, page := range Pages() {
		texts[page.Topic] = page.Text
	}
	for name, text := range texts {
		for _, reference := range topicReference.FindAllStringSubmatch(text, -1) {
			if !topics[reference[1]] {
				t.Errorf("%s refers to `%s`: there is no such page", name, reference[0])
			}
		}
	}
}

func TestReadmeListsEveryPage(t *testing.T) {
	_, table, _ := strings.Cut(readFile(t, "../README.md"), "\n## Manual\n")
	for _, page := range Pages() {
		if !strings.Contains(table, "(docs/"+page.Topic+".md)") {
			t.Errorf("the table of pages in README.md lacks %s", page.Topic)
		}
	}
}

func TestDifferencesNameEveryRefusedAndIgnoredOption(t *testing.T) {
	differences := readFile(t, "differences.md")
	rows := regexp.MustCompile(`(?m)^\| (\S+?),? [^|]*\|?[^|]*\|[^|]*\| (refused|ignored) \|`).FindAllStringSubmatch(readFile(t, "options.md"), -1)
	if len(rows) == 0 {
		t.Fatal("options.md marks no option as refused or ignored")
	}
	for _, row := range rows {
		if !strings.Contains(differences, row[1]) {
			t.Errorf("differences.md lacks the %s option %s", row[2], row[1])
		}
	}
}
