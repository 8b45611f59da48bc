// Package manual holds the manual for users: short pages in Markdown, which `weir help TOPIC` prints and which the README links to.
package manual

import (
	"embed"
	"fmt"
	"strings"
)

//go:embed pages/*.md examples/*.conf
var pages embed.FS

// Page is one page of the manual.
type Page struct {
	// Topic is the name by which users ask for the page: its file name without ".md".
	Topic string
	// Title is its heading.
	Title string
	// Text is the whole page, heading included.
	Text string
}

// Pages returns all pages, ordered by topic.
func Pages() []Page {
	files, err := pages.ReadDir("pages")
	if err != nil {
		panic(err) // The directory is part of the binary.
	}
	var all []Page
	for _, file := range files {
		text, err := pages.ReadFile("pages/" + file.Name())
		if err != nil {
			panic(err)
		}
		if file.Name() == "examples.md" {
			text = appendExamples(text)
		}
		heading, _, _ := strings.Cut(string(text), "\n")
		all = append(all, Page{
			Topic: strings.TrimSuffix(file.Name(), ".md"),
			Title: strings.TrimPrefix(heading, "# "),
			Text:  string(text),
		})
	}
	return all
}

// appendExamples appends each example configuration to a page, as a section with a code block.
func appendExamples(page []byte) []byte {
	files, err := pages.ReadDir("examples")
	if err != nil {
		panic(err)
	}
	for _, file := range files {
		text, err := pages.ReadFile("examples/" + file.Name())
		if err != nil {
			panic(err)
		}
		page = fmt.Appendf(page, "\n## %s\n\n```\n%s```\n", file.Name(), text)
	}
	return page
}
