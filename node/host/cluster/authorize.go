package cluster

import (
	"crypto/subtle"
	"crypto/tls"
	"errors"
	"net"
	"slices"
	"strings"

	"golang.org/x/crypto/bcrypt"

	"weir/node/auth"
	"weir/transport/peerwire"
)

// authorize decides about a server that has dialed this one. A missing introduction is left to checkHello.
func (m *Mesh) authorize(s *session, hello *peerwire.Hello) *refusal {
	o := s.options
	switch {
	case o.MapCertificates || o.KnownHosts:
		if !o.admitsCertificate(s.conn.TLS()) {
			return refuse(peerwire.RefusedUser, "authorization violation: the certificate names neither the user of the cluster nor the host of a route")
		}
	case hello == nil, o.User == "" && o.Password == "":
	case !m.admitsPassword(o, hello):
		return refuse(peerwire.RefusedUser, "authorization violation: user or password of the cluster are wrong")
	}
	return nil
}

// admitsPassword checks user and password. Plain ones are compared in constant time.
func (m *Mesh) admitsPassword(o *Options, hello *peerwire.Hello) bool {
	user := subtle.ConstantTimeCompare([]byte(hello.User), []byte(o.User)) == 1
	literal := subtle.ConstantTimeCompare([]byte(hello.Password), []byte(o.Password)) == 1
	if !auth.IsBcrypt(o.Password) || literal && o.HashIsPassword {
		return user && literal
	}
	// One hash at a time, so that whoever reaches the port cannot take all processors.
	m.hashing.Lock()
	defer m.hashing.Unlock()
	return bcrypt.CompareHashAndPassword([]byte(o.Password), []byte(hello.Password)) == nil && user
}

// admitsCertificate applies MapCertificates and KnownHosts to the certificate that the handshake has verified.
func (o *Options) admitsCertificate(state *tls.ConnectionState) bool {
	if state == nil || len(state.VerifiedChains) == 0 {
		return false
	}
	if o.MapCertificates && o.User != "" && auth.NewCertificate(state.PeerCertificates).Identifies(o.User) {
		return true
	}
	return o.KnownHosts && slices.ContainsFunc(o.Routes, func(r Route) bool {
		host, _, _ := net.SplitHostPort(r.Address) // "" matches no name
		return slices.ContainsFunc(state.PeerCertificates[0].DNSNames, func(name string) bool { return coversHost(name, host) })
	})
}

// coversHost reports whether a DNS name of a certificate stands for a host. A wildcard stands for the whole first label.
func coversHost(name, host string) bool {
	if domain, wildcard := strings.CutPrefix(name, "*."); wildcard {
		_, host, _ = strings.Cut(host, ".")
		name = domain
	}
	return host != "" && strings.EqualFold(name, host)
}

var (
	errCertificateWithdrawn = errors.New("its certificate is no longer admitted")
	errCredentialsChanged   = errors.New("the credentials of the cluster have changed")
)

// recheck returns an error if a session must not go on under reloaded options. Passwords are not retained, so a server that has presented
// one has to connect again when they change.
func (o *Options) recheck(s *session) error {
	if err := o.Pins.Check(s.conn.TLS()); err != nil {
		return err
	}
	was := s.options
	switch {
	case s.solicited, was == o:
	case o.MapCertificates || o.KnownHosts:
		if !o.admitsCertificate(s.conn.TLS()) {
			return errCertificateWithdrawn
		}
	case o.User == "" && o.Password == "":
	case was.MapCertificates, was.KnownHosts, was.User != o.User, was.Password != o.Password, was.HashIsPassword && !o.HashIsPassword:
		return errCredentialsChanged
	}
	return nil
}
