package auth

import (
	"testing"

	"weir/transport/wire"
)

// TestAccessDependsOnConnectionType covers users restricted to one connection type, and overrides for WebSockets. Credentials are "user
// password"; those of a token have no user.
func TestAccessDependsOnConnectionType(t *testing.T) {
	users := []User{{Name: "any", Password: "x"}, {Name: "web", Password: "x", ConnTypes: []string{"MQTT", "WEBSOCKET"}}, {Name: "tcp", Password: "x", ConnTypes: []string{"STANDARD"}}}
	type want struct{ standard, web string } // the authenticated user; "-" if refused, "" if anonymous
	for name, c := range map[string]struct {
		config Config
		want   map[[2]string]want
	}{
		"users": {Config{Users: users}, map[[2]string]want{
			{"any", "x"}: {"any", "any"}, {"web", "x"}: {"-", "web"}, {"tcp", "x"}: {"tcp", "-"}, {"web", "y"}: {"-", "-"}, {}: {"-", "-"},
		}},
		"nobody is one who may not": {Config{Users: users, NoAuthUser: "tcp"}, map[[2]string]want{{}: {"tcp", "-"}}},
		"nobody, overridden":        {Config{Users: users, NoAuthUser: "any", WebSockets: &Override{NoAuthUser: "web"}}, map[[2]string]want{{}: {"any", "web"}, {"any", "x"}: {"any", "any"}}},
		"open, overridden": {Config{WebSockets: &Override{User: "u", Password: "p"}}, map[[2]string]want{
			{}: {"", "-"}, {"u", "p"}: {"", "u"}, {"u", "q"}: {"", "-"}, {"v", "p"}: {"", "-"},
		}},
		"token, overridden": {Config{Token: "s", WebSockets: &Override{Token: "t"}}, map[[2]string]want{{"", "s"}: {"[REDACTED]", "-"}, {"", "t"}: {"-", "[REDACTED]"}}},
	} {
		a := mustNew(t, c.config)
		for given, want := range c.want {
			connect := wire.Connect{User: given[0], Password: given[1]}
			if given[0] == "" {
				connect = wire.Connect{Token: given[1]}
			}
			for way, user := range map[ConnType]string{Standard: want.standard, WebSocket: want.web} {
				identity, ok := a.Authenticate(&connect, &Proof{ConnType: way})
				if ok != (user != "-") || ok && identity.User != user {
					t.Errorf("%s: %q by %v: %q, %v; want %q", name, given, way, identity.User, ok, user)
				}
				if given == [2]string{} && a.Required(way) != (user == "-") {
					t.Errorf("%s by %v: required %v", name, way, a.Required(way))
				}
			}
		}
	}
}

// TestMQTTClientsPresentOnlyAPassword checks both MQTT connection types. Credentials are "user password".
func TestMQTTClientsPresentOnlyAPassword(t *testing.T) {
	users := []User{{Name: "any", Password: "x"}, {Name: "device", Password: "x", ConnTypes: []string{"MQTT"}}, {Name: "page", Password: "x", ConnTypes: []string{"MQTT_WS"}}}
	for name, c := range map[string]struct {
		config Config
		want   map[[2]string][2]string // the user on the MQTT port and on the WebSocket port; "-" if refused, "" if anonymous
	}{
		"open":                           {Config{}, map[[2]string][2]string{{}: {"", ""}, {"u", "p"}: {"", ""}}},
		"users":                          {Config{Users: users}, map[[2]string][2]string{{"any", "x"}: {"any", "any"}, {"device", "x"}: {"device", "-"}, {"page", "x"}: {"-", "page"}, {"any", "y"}: {"-", "-"}, {}: {"-", "-"}}},
		"token":                          {Config{Token: "s"}, map[[2]string][2]string{{"ignored", "s"}: {redacted, redacted}, {"s", ""}: {"-", "-"}}},
		"token, overridden":              {Config{Token: "s", MQTT: &Override{Token: "t"}}, map[[2]string][2]string{{"u", "s"}: {"-", "-"}, {"u", "t"}: {redacted, redacted}}},
		"nobody, overridden":             {Config{Users: users, NoAuthUser: "any", MQTT: &Override{NoAuthUser: "device"}}, map[[2]string][2]string{{}: {"device", "-"}}},
		"only WebSockets are overridden": {Config{Token: "s", WebSockets: &Override{Token: "t"}}, map[[2]string][2]string{{"u", "s"}: {redacted, "-"}, {"u", "t"}: {"-", redacted}}},
	} {
		a := mustNew(t, c.config)
		for given, want := range c.want {
			for i, way := range []ConnType{MQTT, MQTTWebSocket} {
				connect, proof := wire.Connect{User: given[0], Password: given[1]}, Proof{ConnType: way, ClientID: "d"}
				result := a.Consider(&connect, &proof)
				result.Decide()
				if identity, ok, _ := result.Conclude(); ok != (want[i] != "-") || ok && identity.User != want[i] {
					t.Errorf("%s: %q by %v: %q, %v; want %q", name, given, way, identity.User, ok, want[i])
				}
				if !result.By(a, &connect, &proof) {
					t.Errorf("%s: %q by %v: the result does not fit its own login", name, given, way)
				}
			}
		}
	}
}

func TestTheCookieOfAnMQTTClientCountsWithoutAPassword(t *testing.T) {
	a := mustNew(t, Config{Token: "s"})
	for password, want := range map[string]bool{"": true, "wrong": false} {
		if _, ok := a.Authenticate(&wire.Connect{Token: "s", Password: password}, &Proof{ConnType: MQTTWebSocket}); ok != want {
			t.Errorf("with the password %q: %v", password, ok)
		}
	}
}
