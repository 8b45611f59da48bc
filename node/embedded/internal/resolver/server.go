package resolver

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"
)

const (
	// timeout bounds one request. Clients wait two seconds for the answer to CONNECT.
	timeout = 1900 * time.Millisecond
	// jwtMax bounds the answer in bytes.
	jwtMax = 1 << 20
)

// ErrUnknown says that the server has no such account.
var ErrUnknown = errors.New("the account server does not know the account")

// Server is a web server that has accounts. It may be used by several goroutines at once.
type Server struct {
	base   string
	client http.Client
}

// NewServer returns the server whose accounts are at base, followed by their public keys. protection may be nil.
func NewServer(base string, protection *tls.Config) *Server {
	if !strings.HasSuffix(base, "/") {
		base += "/"
	}
	return &Server{base: base, client: http.Client{Timeout: timeout, Transport: &http.Transport{
		TLSClientConfig: protection, DisableKeepAlives: true, // accounts are seldom new
	}}}
}

// Fetch returns the JWT of an account. The error does not tell the password that the address may have.
func (s *Server) Fetch(account string) (text string, err error) {
	answer, err := s.client.Get(s.base + account)
	if err != nil {
		if failed, ok := errors.AsType[*url.Error](err); ok { // its own text has the whole address
			err = failed.Err
		}
		return "", fmt.Errorf("account server %s: %w", s.shown(), err)
	}
	defer func() { _ = answer.Body.Close() }() // there is nothing to do about it
	switch answer.StatusCode {
	case http.StatusOK:
	case http.StatusNotFound:
		return "", fmt.Errorf("account server %s: %w", s.shown(), ErrUnknown)
	default:
		return "", fmt.Errorf("account server %s: it answers %s", s.shown(), answer.Status)
	}
	body, err := io.ReadAll(io.LimitReader(answer.Body, jwtMax+1))
	if err == nil && len(body) > jwtMax {
		err = fmt.Errorf("the answer is larger than %d bytes", jwtMax)
	}
	if err != nil {
		return "", fmt.Errorf("account server %s: %w", s.shown(), err)
	}
	return strings.TrimSpace(string(body)), nil
}

// shown is the address as a log may have it.
func (s *Server) shown() string {
	u, err := url.Parse(s.base)
	if err != nil {
		return "with an unreadable address"
	}
	return u.Redacted()
}
