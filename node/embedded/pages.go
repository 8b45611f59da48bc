package embedded

import (
	"cmp"
	"fmt"
	"net/http"

	"weir/node/config"
	"weir/transport/tcp"
)

// guardFromPages keeps web pages of other sites from reading the answers of a port for monitoring or profiling.
func (p *process) guardFromPages(port config.Port, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		current := p.current.Load()
		listed := current.dashboards
		// Without Vary, a page could get an answer from the browser's cache that was meant for a request without an Origin.
		w.Header().Set("Vary", "Origin")
		w.Header().Set("X-Content-Type-Options", "nosniff")
		if tcp.Rebound(r, cmp.Or(p.Monitoring.Host, p.Host), listed, current.fences[port] != nil) {
			http.Error(w, fmt.Sprintf("this port answers browsers only under the names of its own machine, because "+
				"another site could point its name here; use localhost, or add %.100q to http_allowed_origins", "http://"+r.Host),
				http.StatusForbidden)
			return
		}

		// The browser enforces the rest. A refusal would also hit the console behind a proxy, whose scripts are fetched with an Origin.
		switch origin := r.Header.Get("Origin"); {
		case origin == "":
			w.Header().Set("Access-Control-Allow-Origin", "*") // as nats-server does
		case tcp.MayRead(origin, listed):
			w.Header().Set("Access-Control-Allow-Origin", origin)
		}
		next.ServeHTTP(w, r)
	})
}
