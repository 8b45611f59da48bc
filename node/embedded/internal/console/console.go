// Package console is the page at the root of the monitoring port: what is wrong and what to do, then servers, streams and consumers.
//
// Each server describes itself, and the streams that it leads, in a Report. The server that a browser asks merges its own with those of
// its peers, which it gets over the routes, so the browser talks to no other host. Reports hold no payloads, subjects or credentials, and
// their size does not depend on the number of streams.
package console

import (
	"bytes"
	"embed"
	"encoding/json"
	"html"
	"net/http"
	"strings"
	"sync"
	"time"

	"weir/node/monitor"
)

//go:embed web
var web embed.FS

// files maps the paths of the page's parts to their names in web.
var files = map[string]string{
	"/": "page.html", "/console/style.css": "style.css", "/console/main.js": "main.js", "/console/draw.js": "draw.js",
	"/console/text.js": "text.js",
}

const statePath = "/console/state"

// policy keeps the page from running or fetching anything but its own files, whatever names it shows.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'"

// snapshotAge is for how long one snapshot serves all viewers.
const snapshotAge = time.Second

// Env is the server that a Console runs in.
type Env struct {
	Source monitor.Source
	// Ask sends a request to the server with the id, and returns what Console.Answer gave there, or nil after a short time.
	Ask func(serverID string, request []byte) []byte
	// FreeBytes returns the free space on the volume of a directory.
	FreeBytes func(dir string) (int64, error)
	Now       func() time.Time
}

// Console serves the page and answers the consoles of other servers. It is safe for concurrent use.
type Console struct {
	env Env

	mu      sync.Mutex
	whole   *Report // with all rows
	takenAt time.Time
}

// New returns the console of a server.
func New(env Env) *Console { return &Console{env: env} }

// Serves reports whether a path, relative to the base path, belongs to the console.
func Serves(path string) bool { return files[path] != "" || path == statePath }

// ServePath answers a request for a path that the console Serves.
func (c *Console) ServePath(w http.ResponseWriter, r *http.Request, path string) {
	w.Header().Set("Content-Security-Policy", policy)
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("Cache-Control", "no-cache")
	if path == statePath {
		w.Header().Set("Content-Type", "application/json")
		query := r.URL.Query()
		_ = json.NewEncoder(w).Encode(c.state(newSelection(query.Get("filter"), query.Get("order")))) // fails only if the client has gone
		return
	}
	content, err := web.ReadFile("web/" + files[path])
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	if path == "/" && !strings.HasSuffix(r.URL.Path, "/") {
		// Links are relative, so that the page works behind a proxy. Without its slash, a base path would not be part of them.
		base := html.EscapeString(r.URL.EscapedPath()[strings.LastIndexByte(r.URL.EscapedPath(), '/')+1:])
		content = bytes.ReplaceAll(content, []byte(`="./`), []byte(`="./`+base+"/"))
	}
	http.ServeContent(w, r, files[path], time.Time{}, bytes.NewReader(content))
}

// Answer returns this server's Report for the request of another server's console.
func (c *Console) Answer(request []byte) []byte {
	var s selection
	_ = json.Unmarshal(request, &s) // anything else asks for the first rows
	answer, err := json.Marshal(c.report(newSelection(s.Filter, s.Order)))
	if err != nil {
		return nil
	}
	return answer
}

// report returns this server's Report with the selected rows.
func (c *Console) report(s selection) *Report {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.whole == nil || c.env.Now().Sub(c.takenAt) >= snapshotAge {
		c.whole = describe(c.env)
		c.takenAt = c.env.Now()
	}
	return c.whole.selected(s)
}

// state collects the reports of all connected servers.
func (c *Console) state(s selection) *state {
	routes := c.env.Source.Server().Routes
	request, _ := json.Marshal(s) // two strings
	others := make([]*Report, len(routes))
	var asking sync.WaitGroup
	for i, route := range routes {
		asking.Go(func() {
			r := &Report{}
			if json.Unmarshal(c.env.Ask(route.RemoteID, request), r) == nil {
				others[i] = r
			}
		})
	}
	own := c.report(s)
	asking.Wait()
	return merge(own, others, s)
}
