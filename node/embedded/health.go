package embedded

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"weir/node/monitor"
)

var errStopped = errors.New("the server has stopped")

// Health returns nil if /healthz would answer "ok", and otherwise its reason. It needs no monitoring port.
func (s *Server) Health() error {
	if s.stopped() {
		return errStopped
	}
	a := monitor.Handle("/healthz", nil, s.process.Load().monitor)
	if a.Status == http.StatusOK {
		return nil
	}

	var doc struct{ Error string }
	if err := json.Unmarshal(a.Body, &doc); err != nil {
		return fmt.Errorf("the health check failed with status %d: %s", a.Status, a.Body)
	}
	return errors.New(doc.Error)
}

// MonitorHandler returns the handler of the monitoring port, which works without that port: /healthz in all its forms, /metrics, /varz and
// the others, below http_base_path. It asks for no credentials. Once the server has stopped, it answers 503.
func (s *Server) MonitorHandler() http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if s.stopped() {
			http.Error(w, errStopped.Error(), http.StatusServiceUnavailable)
			return
		}
		s.process.Load().monitor.ServeHTTP(w, r)
	})
}

func (s *Server) stopped() bool {
	select {
	case <-s.done:
		return true
	default:
		return false
	}
}
