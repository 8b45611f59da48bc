// Package explorer shows a recorded run as one page: servers and clients through time, the messages between them, the state of every
// replica at any moment, and what led to an event.
//
// The package promises a page that needs nothing from anywhere else and works from a file. Equal recordings give equal pages.
package explorer

import (
	"bytes"
	"compress/gzip"
	"embed"
	"encoding/base64"
	"fmt"
	"html"
	"strings"

	"weir/sim/explorer/recording"
	"weir/spec/assert"
)

//go:embed web
var web embed.FS

// scripts are the parts of the page's program in the order of their use.
var scripts = []string{"model.js", "view.js", "draw.js", "overview.js", "panel.js", "list.js", "legend.js", "opening.js", "moment.js",
	"main.js", "controls.js", "address.js", "simulator.js", "lab.js", "lessons.js", "site.js", "start.js"}

func asset(name string) string {
	data, err := web.ReadFile("web/" + name)
	assert.True(err == nil, "the embedded part of the page is readable")
	return string(data)
}

// HTML returns the page of a recording.
func HTML(r *recording.Recording) []byte { return page(r, "null") }

// page returns the page of a recording, which is nil if there is none yet. site describes, in JSON, the site that the page belongs to.
func page(r *recording.Recording, site string) []byte {
	program := strings.Builder{}
	program.WriteString("\"use strict\";\n")
	for _, name := range scripts {
		program.WriteString(asset(name))
	}
	title, data := "Weir explorer", ""
	if r != nil {
		title, data = titleOf(r), compressed(r.Encode())
	}
	return []byte(strings.NewReplacer(
		"{{title}}", html.EscapeString(title), "{{style}}", asset("style.css"), "{{recording}}", data, "{{site}}", site, "{{script}}", program.String(),
	).Replace(asset("page.html")))
}

func titleOf(r *recording.Recording) string {
	text := fmt.Sprintf("Weir, seed %d", r.Plan.Seed)
	if len(r.Findings) > 0 {
		text += ": " + strings.ReplaceAll(r.Findings[0].Class, "-", " ")
	}
	return text
}

// compressed encodes a recording for embedding in the page, as gzip in text form.
func compressed(data []byte) string {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	_, err := w.Write(data)
	assert.True(err == nil && w.Close() == nil, "a buffer takes everything")
	return base64.StdEncoding.EncodeToString(b.Bytes())
}
