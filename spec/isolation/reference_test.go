package isolation

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"regexp"
	"slices"
	"strings"
	"testing"

	"weir/node/broker/exports"
	"weir/spec/natsserver"
)

// reference is a reference server with its clients.
type reference struct {
	t        *testing.T
	server   *natsserver.Server
	conns    []net.Conn
	readers  []*bufio.Reader
	received []string
}

// startReference starts the reference server and opens the connections of a scenario. It returns an error if the server rejects the
// configuration.
func startReference(t *testing.T, s *scenario) (*reference, error) {
	srv, err := natsserver.Launch(natsserver.Options{Config: s.config() + "authorization { timeout: 60 }\nwrite_deadline: 1h\n"})
	if err != nil {
		return nil, err
	}
	r := &reference{t: t, server: srv, received: make([]string, len(s.clients))}
	for range s.clients {
		conn, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", srv.Client))
		must(t, err)
		reader := bufio.NewReader(conn)
		_, err = reader.ReadString('\n') // INFO
		must(t, err)
		r.conns, r.readers = append(r.conns, conn), append(r.readers, reader)
	}
	return r, nil
}

// send waits for the PONG after the text. By then the server has queued all deliveries that the text causes.
func (r *reference) send(client int, text string) {
	_, err := io.WriteString(r.conns[client], text+"PING\r\n")
	must(r.t, err)
	for {
		line, err := r.readers[client].ReadString('\n')
		must(r.t, err)
		if line == "PONG\r\n" {
			return
		}
		r.received[client] += line
	}
}

func (r *reference) read(client int) (text string) {
	r.send(client, "")
	text, r.received[client] = r.received[client], ""
	return text
}

func (r *reference) close() {
	for _, conn := range r.conns {
		must(r.t, conn.Close())
	}
	must(r.t, r.server.Stop())
}

// stricterReference matches the errors for harmless configurations that only the reference server rejects. It looks for cycles without
// following renamed subjects, and consults a random one of several exports that cover an import.
var stricterReference = regexp.MustCompile("import forms a cycle|import not authorized")

// omitDifferences moves all clients to one server and removes the imports, subscriptions and publishes for which Weir differs from the
// reference server on purpose. It returns their number.
func (s *scenario) omitDifferences() (omitted int) {
	count := func(omit bool) bool {
		if omit {
			omitted++
		}
		return omit
	}
	// The reference server inverts a rotation of three wildcards incorrectly.
	for n := range s.accounts {
		a := &s.accounts[n]
		a.Imports = slices.DeleteFunc(a.Imports, func(i exports.Import) bool {
			return count(strings.HasSuffix(i.To, "$2.$3.$1") || strings.HasSuffix(i.To, "$3.$1.$2"))
		})
	}
	s.servers = 1
	for i := range s.clients {
		c := &s.clients[i]
		c.server = 0
		// The reference server treats the ">" of a subscription as one token, so that a permission for "a.*" admits "a.>".
		c.subs = slices.DeleteFunc(c.subs, func(sub subscription) bool {
			lax := func(rule string) bool {
				return covers(rule, strings.Replace(sub.pattern, ">", "*", 1)) != covers(rule, sub.pattern)
			}
			return count(slices.ContainsFunc(slices.Concat(c.subscribe.Allow, c.subscribe.Deny), lax))
		})
	}
	// The reference server drops a request that reaches an export for the second time, Weir one that reaches an import again.
	s.publishes = slices.DeleteFunc(s.publishes, func(p publish) bool {
		a := s.account(s.clients[p.client].account)
		return count(s.reenters(a, mapped(a, p.subject), nil))
	})
	return omitted
}

// reenters reports whether a chain of service imports leads a request into the same exporter twice.
func (s *scenario) reenters(a *exports.Account, subject string, entered []string) bool {
	return slices.ContainsFunc(a.Imports, func(i exports.Import) bool {
		if i.Kind != exports.Service || !covers(asPattern(i.Local()), subject) {
			return false
		}
		exporter := s.account(i.Account)
		there := mapped(exporter, rename(subject, i.Local(), i.Subject))
		return slices.Contains(entered, i.Account) || s.reenters(exporter, there, append(entered, i.Account))
	})
}
