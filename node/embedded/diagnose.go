package embedded

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"

	"weir/node/config"
	"weir/node/embedded/internal/profiling"
	"weir/node/event"
	"weir/node/monitor"
)

// answerDiagnosis answers a request of the system account for a profile, or for the variables of the process.
func (p *process) answerDiagnosis(r *event.Claims) {
	if r.Reply == "" {
		return
	}
	meant, err := monitor.MatchesFilters(r.Body, p.monitor)
	var request profiling.Request
	if err == nil && len(r.Body) > 0 {
		err = json.Unmarshal(r.Body, &request)
	}
	var answer any
	name := "data"
	switch {
	case err != nil:
		name, answer = "error", claimsStatus{Code: http.StatusBadRequest, Description: err.Error()}
	case !meant:
		return
	case strings.HasSuffix(r.Subject, ".EXPVARZ"):
		answer = profiling.ReadVars()
	default:
		answer = profiling.Take(&request)
	}
	body, err := json.Marshal(answer)
	if err != nil {
		p.log.Error("Profile: " + err.Error())
		return
	}
	p.host.AnswerSigned(r.Reply, name, body)
}

// profiler is the port where profiles are served; its zero value is closed.
type profiler struct {
	server   *http.Server
	listener net.Listener
}

// startProfiler listens when the configuration asks for it.
func (p *process) startProfiler() (err error) {
	if rate := p.Monitoring.ProfBlockRate; rate != 0 { // the rate belongs to the program unless the configuration sets it
		profiling.SetBlockRate(rate)
	}
	if p.Monitoring.ProfPort == 0 {
		return nil
	}
	if p.profiler.listener, err = listenHTTP(cmp.Or(p.Monitoring.ProfHost, p.Host), p.Monitoring.ProfPort); err != nil {
		return fmt.Errorf("listen for profiling: %w", err)
	}
	if a, ok := p.profiler.listener.Addr().(*net.TCPAddr); ok {
		p.log.Info(fmt.Sprintf("profiling port: %d", a.Port))
	}
	handler := p.fenced(config.ProfilingPort, p.guardFromPages(config.ProfilingPort, profiling.Handler()), nil)
	p.profiler.server = &http.Server{Handler: handler, ReadHeaderTimeout: headerMax}
	go func() {
		if err := p.profiler.server.Serve(p.profiler.listener); !errors.Is(err, http.ErrServerClosed) {
			p.log.Error("Profiling port: " + err.Error())
		}
	}()
	return nil
}

// addr is where it listens, nil when it does not.
func (p *profiler) addr() net.Addr {
	if p.listener == nil {
		return nil
	}
	return p.listener.Addr()
}

func (p *profiler) close() error {
	if p.server == nil {
		return nil
	}
	return closeHTTP(p.server, p.listener)
}
