package embedded

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"
	"golang.org/x/crypto/bcrypt"

	"weir/node/auth"
	"weir/node/config"
)

// This file does for JWTs, keys and passwords what vet_certificates.go does for certificates. No notice shows a secret.

// vetLogins adds notices about credentials that a login would reject. loadLeafNodes does that for credentials files.
func (s *settings) vetLogins() {
	s.vetHashes()
	s.vetRoutePasswords()
	s.vetSentinel()

	for _, r := range s.LeafNodes.Remotes {
		if r.Seed != "" && !r.Disabled && !strings.HasPrefix(r.Seed, "SU") {
			s.noticef("leafnodes: remote %s: its nkey is not the seed of a user, so the hub will reject it; use a seed that begins with SU",
				r.URLs[0].Address)
		}
	}
	for key, a := range s.accounts.All() {
		if wrong := jwtOutOfDate(a.Claims.Claims(), s.loaded); wrong != "" && slices.Contains(s.Trust.Preload, a.Text()) {
			s.noticef("resolver_preload: the JWT of account %s %s, so its users cannot log in; issue a new one", key, wrong)
		}
	}
}

// vetCredentials checks the content of the credentials file of a remote.
func (s *settings) vetCredentials(name string, r *config.LeafRemote, token, seed string) {
	warn := func(wrong string) {
		s.noticef("leafnodes: %s: the JWT in %s %s, so the hub will reject it; issue new credentials", name, r.Credentials, wrong)
	}
	parsed, err := auth.ParseToken[*jwt.UserClaims](token)
	user := parsed.Claims
	if err != nil {
		warn("is damaged or not that of a user")
		return
	}

	if wrong := jwtOutOfDate(user.Claims(), s.loaded); wrong != "" {
		warn(wrong)
	}
	if pair, err := nkeys.FromSeed([]byte(seed)); err == nil && !user.BearerToken {
		if id, _ := pair.ID(); id != user.Subject {
			warn("belongs to another key than the seed in that file")
		}
	}
	way := auth.LeafNode
	if r.WebSocket {
		way = auth.LeafWebSocket
	}
	isWay := func(allowed string) bool { return strings.EqualFold(allowed, way.String()) }
	if types := user.AllowedConnectionTypes; len(types) > 0 && !slices.ContainsFunc(types, isWay) {
		warn("does not allow the connection type " + way.String())
	}
}

func (s *settings) vetSentinel() {
	if s.Trust.Sentinel == "" {
		return
	}
	wrong := ""
	token, err := auth.ParseToken[*jwt.UserClaims](s.Trust.Sentinel)
	switch user := token.Claims; {
	case err != nil:
		wrong = "is damaged or not that of a user"
	case !user.BearerToken && !user.HasEmptyPermissions(): // the scope of its signing key can make it one
		wrong = "is not a bearer token"
	default:
		wrong = jwtOutOfDate(user.Claims(), s.loaded)
	}
	if wrong != "" {
		s.noticef("default_sentinel: the JWT %s, so clients without a JWT of their own cannot log in; issue a new one", wrong)
	}
}

func jwtOutOfDate(claims *jwt.ClaimsData, now time.Time) string {
	var end time.Time
	if claims.Expires > 0 {
		end = time.Unix(claims.Expires, 0)
	}
	return outOfDate(time.Unix(claims.NotBefore, 0), end, now)
}

// bcryptHashBytes is the length of every bcrypt hash.
const bcryptHashBytes = 60

// vetHashes finds the bcrypt hashes that no password matches, such as one that was cut off when it was pasted.
func (s *settings) vetHashes() {
	vet := func(whose string, secrets ...string) {
		for _, secret := range secrets {
			if !auth.IsBcrypt(secret) {
				continue
			}
			if _, err := bcrypt.Cost([]byte(secret)); err != nil || len(secret) < bcryptHashBytes {
				s.noticef("%s: the bcrypt hash is incomplete or damaged, so nothing matches it; make a new one with `nats server passwd`", whose)
			}
		}
	}

	vet("authorization", s.Authorization.Password, s.Authorization.Token)
	vet("websocket", s.WebSocket.Password, s.WebSocket.Token)
	vet("mqtt", s.MQTT.Password, s.MQTT.Token)
	vet("leafnodes", s.LeafNodes.Password)
	vet("cluster", s.Cluster.Password)
	for _, u := range s.LeafNodes.Users {
		vet("leafnodes: user "+strconv.Quote(u.Name), u.Password)
	}
	for _, u := range s.Authorization.Users {
		vet("user "+strconv.Quote(u.Name), u.Password)
	}
	for _, a := range s.Accounts {
		for _, u := range a.Users {
			vet("user "+strconv.Quote(u.Name), u.Password)
		}
	}
}

// vetRoutePasswords checks the credentials in the URLs of routes as a server with the same authorization would.
func (s *settings) vetRoutePasswords() {
	k := &s.Cluster
	if k.Port == 0 || k.User == "" || k.ChecksCertificateNames() {
		return
	}

	accepted := map[string]bool{k.Password: true} // bcrypt is slow, and the routes usually share one password
	for _, r := range k.Routes {
		if r.User == "" {
			continue
		}
		if _, known := accepted[r.Password]; !known && auth.IsBcrypt(k.Password) {
			accepted[r.Password] = bcrypt.CompareHashAndPassword([]byte(k.Password), []byte(r.Password)) == nil
		}
		if r.User != k.User || !accepted[r.Password] {
			s.noticef("cluster: the user or password in the route to %s differs from the cluster's authorization, so a server with the same "+
				"authorization will reject that route; change the URL, unless that server has other credentials", r.Address)
		}
	}
}
