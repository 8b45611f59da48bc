package explorer

import (
	"embed"
	"encoding/json"
	"fmt"
	"path"
	"strings"

	"weir/spec/assert"
)

//go:embed lessons/*.lesson
var lessonFiles embed.FS

// Lesson is a rule with a small run in which a client comes to harm without it.
//
// It is a file lessons/NUMBER-NAME.lesson: the title, lines "key: value", an empty line, the text in paragraphs, and behind "=== plan" the
// plan as JSON. Its seed is only where FindSeed begins.
type Lesson struct {
	Name  string `json:"name"`
	Title string `json:"title"`
	// Part is the part of the course, Plant the planted bug that takes the rule away, Shows the class of the recording.Harm then.
	Part  string `json:"part"`
	Plant string `json:"plant"`
	Shows string `json:"shows"`
	// Leaders are the servers that the text has lead the stream in turn, as in "1 3 1"; "" if it names none.
	Leaders string `json:"-"`
	// Harm is the sentence with which the lesson begins: what a client sees without the rule.
	Harm string `json:"harm"`
	// Kept takes the place of that sentence once the rule is restored: what the client sees then.
	Kept string `json:"kept"`
	// Code is where the rule is kept: a file and a word that stands in it.
	Code string          `json:"code"`
	Text []string        `json:"text"`
	Plan json.RawMessage `json:"plan"`
}

// Lessons returns the course in its order.
func Lessons() []Lesson {
	entries, err := lessonFiles.ReadDir("lessons")
	assert.True(err == nil, "the embedded lessons are readable")
	all := make([]Lesson, 0, len(entries))
	for _, entry := range entries {
		text, err := lessonFiles.ReadFile("lessons/" + entry.Name())
		assert.True(err == nil, "an embedded lesson is readable")
		_, name, _ := strings.Cut(strings.TrimSuffix(entry.Name(), path.Ext(entry.Name())), "-")
		l, err := parseLesson(name, string(text))
		assert.True(err == nil, "an embedded lesson is well formed")
		all = append(all, l)
	}
	return all
}

func parseLesson(name, text string) (Lesson, error) {
	l := Lesson{Name: name}
	text, plan, found := strings.Cut(text, "\n=== plan\n")
	if !found || !json.Valid([]byte(plan)) {
		return l, fmt.Errorf("%s has no plan in JSON", name)
	}
	l.Plan = json.RawMessage(plan)
	head, body, _ := strings.Cut(text, "\n\n")
	lines := strings.Split(head, "\n")
	l.Title = lines[0]
	settings := map[string]*string{
		"part": &l.Part, "plant": &l.Plant, "shows": &l.Shows, "leaders": &l.Leaders, "harm": &l.Harm, "kept": &l.Kept,
		"code": &l.Code,
	}
	for _, line := range lines[1:] {
		key, value, _ := strings.Cut(line, ": ")
		if settings[key] == nil {
			return l, fmt.Errorf("%s: unknown setting %q", name, key)
		}
		*settings[key] = value
	}
	for _, paragraph := range strings.Split(strings.TrimSpace(body), "\n\n") {
		l.Text = append(l.Text, strings.ReplaceAll(paragraph, "\n", " "))
	}
	return l, nil
}
