//go:build unix

package main

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/nats-io/nkeys"

	"weir/spec/soak"
)

var scriptCommands = map[string]func(*script, []string) (string, error){
	"start": (*script).start, "edit": (*script).edit, "operator": (*script).operator, "connect": (*script).connect,
	"close": (*script).close, "sub": (*script).sub, "serve": (*script).serve, "pub": (*script).pub, "next": (*script).next,
	"request": (*script).request, "spread": (*script).spread, "trace": (*script).trace, "buckets": (*script).buckets,
	"remove": (*script).remove, "check": (*script).check, "map": (*script).mapInJWT, "lookups": (*script).lookups, "ack": (*script).ack,
}

// scriptClient is a connection whose subscriptions share one queue.
type scriptClient struct {
	*nats.Conn
	received chan *nats.Msg
	// last is the last message of "next" or "request".
	last *nats.Msg
}

// connect implements "connect CLIENT SERVER|URL [USER:PASSWORD | FILE.creds|nk|bearer|pem | TOKEN] [ORIGIN] [_INBOX_PREFIX]". A bearer JWT
// is sent as the cookie "session".
func (s *script) connect(args []string) (string, error) {
	url, options := s.urls[args[1]], []nats.Option{nats.Name(args[0]), nats.Timeout(patience), nats.NoReconnect()}
	if url == "" {
		url = s.localize(args[1])
	}
	if strings.HasPrefix(url, "wss") {
		options = append(options, nats.Secure(s.ca.settings()), nats.Compression(true))
	}
	for _, arg := range args[2:] {
		switch user, password, pair := strings.Cut(arg, ":"); {
		case user == "https" || user == "http":
			options = append(options, nats.WebSocketConnectionHeaders(http.Header{"Origin": {s.localize(arg)}}))
		case strings.HasPrefix(arg, "_INBOX_"):
			options = append(options, nats.CustomInboxPrefix(arg))
		case pair:
			options = append(options, nats.UserInfo(user, password))
		case strings.HasSuffix(arg, ".creds"):
			options = append(options, nats.UserCredentials(s.path(arg)))
		case strings.HasSuffix(arg, ".nk"):
			options = append(options, must(nats.NkeyOptionFromSeed(s.path(arg)))(s.t))
		case strings.HasSuffix(arg, ".bearer"):
			options = append(options, nats.WebSocketConnectionHeaders(http.Header{"Cookie": {"session=" + s.read(arg)}}))
		case strings.HasSuffix(arg, ".pem"):
			options = append(options, nats.ClientCert(s.path(arg), s.path(strings.TrimSuffix(arg, "pem")+"key")))
		default:
			options = append(options, nats.Token(arg))
		}
	}
	nc, err := nats.Connect(url, append(options, nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))...)
	if err != nil {
		return "refused", nil // the error races with the end of the connection
	}
	s.t.Cleanup(nc.Close)
	s.clients[args[0]] = &scriptClient{Conn: nc, received: make(chan *nats.Msg, 4096)}
	return "", nil
}

// close implements "close CLIENT".
func (s *script) close(args []string) (string, error) {
	s.clients[args[0]].Close()
	return "", nil
}

// flush waits for the server, and returns the error that it has sent since before, if any.
func (c *scriptClient) flush(before error) error {
	if err := c.FlushTimeout(patience); err != nil || c.LastError() == before {
		return err
	}
	return c.LastError()
}

// sub implements "sub CLIENT SUBJECT".
func (s *script) sub(args []string) (string, error) {
	c := s.clients[args[0]]
	before := c.LastError()
	_, err := c.ChanSubscribe(args[1], c.received)
	succeed(s.t, err)
	return "", c.flush(before)
}

// serve implements "serve CLIENT SUBJECT". Responses name the client, the subject and, across accounts, the requester.
func (s *script) serve(args []string) (string, error) {
	c := s.clients[args[0]]
	_, err := c.QueueSubscribe(args[1], "workers", func(m *nats.Msg) {
		response := args[0] + " got " + m.Subject
		var from struct {
			Account string `json:"acc"`
			User    string `json:"user"`
		}
		if json.Unmarshal([]byte(m.Header.Get("Nats-Request-Info")), &from) == nil && !nkeys.IsValidPublicAccountKey(from.Account) {
			response += strings.TrimRight(" from "+from.Account+" "+from.User, " ")
		}
		_ = m.Respond([]byte(response)) // a failure shows as the requester's timeout
	})
	succeed(s.t, err)
	return "", c.FlushTimeout(patience)
}

// pub implements "pub CLIENT SUBJECT [HEADER=VALUE...]".
func (s *script) pub(args []string) (string, error) {
	c, m := s.clients[args[0]], nats.NewMsg(args[1])
	for _, field := range args[2:] {
		name, value, _ := strings.Cut(field, "=")
		m.Header.Add(name, value)
	}
	before := c.LastError()
	succeed(s.t, c.PublishMsg(m))
	return "", c.flush(before)
}

// next implements "next CLIENT [PATH...]". It answers with the subject of the client's next message, and members of its JSON.
func (s *script) next(args []string) (string, error) {
	select {
	case m := <-s.clients[args[0]].received:
		s.clients[args[0]].last = m
		return strings.TrimSpace(m.Subject + " " + jsonMembers(m.Data, args[1:])), nil
	case <-time.After(s.timeout):
		return "", nats.ErrTimeout
	}
}

// request implements "request CLIENT SUBJECT [BODY [PATH...]]". SERVER_ID stands for the client's server, the body "-" for none and the
// name of an operator's account for its JWT.
func (s *script) request(args []string) (string, error) {
	c, body := s.clients[args[0]], ""
	if len(args) > 2 {
		if body = s.accounts[args[2]]; body == "" {
			body = strings.TrimPrefix(args[2], "-")
		}
	}
	m, err := c.Request(strings.Replace(args[1], "SERVER_ID", c.ConnectedServerId(), 1), []byte(body), s.timeout)
	switch c.last = m; {
	case err == nats.ErrNoResponders:
		return "no responders", nil
	case err != nil:
		return "", err
	case len(args) > 3:
		return jsonMembers(m.Data, args[3:]), nil
	}
	return string(m.Data), nil
}

// jsonMembers returns the values at dotted paths of a document.
func jsonMembers(document []byte, paths []string) string {
	var values []string
	for _, path := range paths {
		var v any
		if err := json.Unmarshal(document, &v); err != nil {
			return string(document)
		}
		for name := range strings.SplitSeq(path, ".") {
			object, _ := v.(map[string]any)
			list, _ := v.([]any)
			v = object[name]
			if i, err := strconv.Atoi(name); err == nil && i < len(list) {
				v = list[i]
			}
		}
		values = append(values, fmt.Sprint(v))
	}
	return strings.Join(values, " ")
}

// spread implements "spread CLIENT SUBJECT". It publishes many messages and lists the subjects under which the client's own
// subscription receives them, the most frequent first.
func (s *script) spread(args []string) (string, error) {
	const messages = 2000
	c, counts := s.clients[args[0]], map[string]int{}
	for range messages {
		succeed(s.t, c.Publish(args[1], nil))
	}
	succeed(s.t, c.FlushTimeout(patience))
	if lost := messages - len(c.received); lost > 0 {
		counts["(lost)"] = lost
	}
	for len(c.received) > 0 {
		counts[(<-c.received).Subject]++
	}
	return strings.Join(slices.SortedFunc(maps.Keys(counts), func(a, b string) int { return counts[b] - counts[a] }), " "), nil
}

// trace implements "trace CLIENT SUBJECT [deliver]". It answers with the sorted events of each server's report.
func (s *script) trace(args []string) (string, error) {
	c := s.clients[args[0]]
	sub, err := c.SubscribeSync(c.NewInbox())
	succeed(s.t, err)
	if _, err := s.pub([]string{args[0], args[1], "Nats-Trace-Dest=" + sub.Subject, fmt.Sprint("Nats-Trace-Only=", len(args) == 2)}); err != nil {
		return "", err
	}
	var reports []string
	for expected, first := 1, false; len(reports) < expected || !first; {
		m, err := sub.NextMsg(s.timeout)
		if err != nil {
			return "", fmt.Errorf("after %q: %w", reports, err)
		}
		var report traceReport
		succeed(s.t, json.Unmarshal(m.Data, &report))
		expected, first = expected+report.Hops, first || report.Events[0].Kind == clientKind
		reports = append(reports, s.describeTrace(&report))
	}
	slices.Sort(reports)
	return strings.Join(reports, " | "), sub.Unsubscribe()
}

// traceReport is what one server reports about a traced message. Each type of event has only some of the fields.
type traceReport struct {
	Hops   int
	Events []struct {
		Type, Name, Hop, From, To, Stream, Subject, Queue, Error string

		Kind           int
		NoInterest     bool
		Account        string `json:"acc"`
		IngressSubject string `json:"subj"`
		Subscription   string `json:"sub"`
	}
}

// clientKind is the kind of a connection that is neither a route nor a leaf node.
const clientKind = 0

func (s *script) describeTrace(report *traceReport) string {
	var events []string
	for _, e := range report.Events {
		var words []any
		switch e.Type {
		case "in":
			words = []any{"in", e.Kind, e.Name, e.Account, e.IngressSubject, e.Error}
		case "sm":
			words = []any{"mapped", e.To}
		case "se":
			words = []any{"export", e.Account, e.To}
		case "si":
			words = []any{"import", e.Account, e.From, e.To}
		case "js":
			words = []any{"stream", e.Stream, e.Subject, e.NoInterest, e.Error}
		case "eg":
			words = []any{"out", e.Kind, e.Name, e.Hop, e.Account, e.Subscription, e.Queue, e.Error}
		default:
			s.t.Fatalf("a trace has an event of the unknown type %q", e.Type)
		}
		events = append(events, strings.Join(strings.Fields(fmt.Sprintln(words...)), " "))
	}
	slices.Sort(events[1:])
	return strings.Join(events, ", ")
}

// buckets implements "buckets CLIENT API_PREFIX". It writes a key and an object, and answers with what it reads back.
func (s *script) buckets(args []string) (string, error) {
	ctx, cancel := context.WithTimeout(s.t.Context(), patience)
	defer cancel()
	js, err := jetstream.NewWithAPIPrefix(s.clients[args[0]].Conn, args[1])
	succeed(s.t, err)
	kv, err := js.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: "settings"})
	succeed(s.t, err)
	_, err = kv.PutString(ctx, "colour", "green")
	succeed(s.t, err)
	entry, err := kv.Get(ctx, "colour")
	succeed(s.t, err)
	objects, err := js.CreateObjectStore(ctx, jetstream.ObjectStoreConfig{Bucket: "files"})
	succeed(s.t, err)
	_, err = objects.PutString(ctx, "readme", "hello")
	succeed(s.t, err)
	object, err := objects.GetString(ctx, "readme")
	return string(entry.Value()) + " " + object, err
}

// operator implements "operator [SECONDS]". It creates the accounts SYS, SHOP and BILLING with .creds, .nk and .bearer files,
// operator.jwt and the preload files, and serves the accounts on port 9090, and with mutual TLS on 9091.
// SHOP imports a service of BILLING with a token, which expires after SECONDS.
func (s *script) operator(args []string) (string, error) {
	t := s.t
	soak.Only(t, soak.Ports)
	operator, ids, claims := newIdentity(t, nkeys.CreateOperator), map[string]identity{}, map[string]*jwt.AccountClaims{}
	var keys []string
	for _, name := range []string{"SYS", "SHOP", "BILLING"} {
		ids[name] = newIdentity(t, nkeys.CreateAccount)
		claims[name] = jwt.NewAccountClaims(ids[name].public)
		claims[name].Name = name
		user := newIdentity(t, nkeys.CreateUser)
		creds, err := jwt.FormatUserConfig(ids[name].signs(t, jwt.NewUserClaims(user.public)), []byte(user.seed))
		succeed(t, err)
		s.write(name+".creds", string(creds))
		bearer := jwt.NewUserClaims(user.public)
		bearer.BearerToken = true
		s.write(name+".bearer", ids[name].signs(t, bearer))
		s.write(name+".nk", user.seed)
		keys = append(keys, name+"_KEY", ids[name].public, name+"_USER_KEY", user.public, name+"_USER_SEED", user.seed)
	}
	s.keys, s.signer = strings.NewReplacer(keys...), operator
	token := jwt.NewActivationClaims(ids["SHOP"].public)
	token.ImportSubject, token.ImportType = "invoice", jwt.Service
	if len(args) > 0 {
		seconds, err := strconv.ParseInt(args[0], 10, 64)
		succeed(t, err)
		token.Expires = time.Now().Unix() + seconds
	}
	claims["BILLING"].Exports.Add(&jwt.Export{Subject: "invoice", Type: jwt.Service, TokenReq: true})
	shop := claims["SHOP"]
	shop.Imports.Add(&jwt.Import{Subject: "invoice", Type: jwt.Service, Account: ids["BILLING"].public, Token: ids["BILLING"].signs(t, token)})
	shop.Limits.JetStreamLimits = jwt.JetStreamLimits{MemoryStorage: -1, DiskStorage: -1, Streams: -1, Consumer: -1}
	shop.Trace = &jwt.MsgTrace{Destination: "traces"}
	shop.AddMapping("bill", jwt.WeightedMapping{Subject: "invoice"})

	own := jwt.NewOperatorClaims(operator.public)
	own.SystemAccount, own.AccountServerURL = ids["SYS"].public, s.localize("http://127.0.0.1:9090/jwt/v1")
	s.write("operator.jwt", operator.signs(t, own))
	s.accounts = map[string]string{}
	all, site := "", http.NewServeMux()
	site.HandleFunc("/jwt/v1/accounts/{$}", func(http.ResponseWriter, *http.Request) {})
	for name, c := range claims {
		text := operator.signs(t, c)
		s.accounts[name], all = text, all+c.Subject+": "+text+"\n"
		site.HandleFunc("/jwt/v1/accounts/"+c.Subject, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, text) })
	}
	s.write("preload-all.conf", "resolver_preload {\n"+all+"}")
	s.write("preload-system.conf", fmt.Sprintf("resolver_preload { %s: %s }", own.SystemAccount, s.accounts["SYS"]))
	listener, err := net.Listen("tcp", s.localize("127.0.0.1:9090"))
	succeed(t, err)
	web := &http.Server{Handler: site}
	go func() { _ = web.Serve(listener) }() // it ends with an error when it is closed
	mutual := s.ca.settings(s.ca.server("accounts"))
	mutual.ClientAuth, mutual.ClientCAs = tls.RequireAndVerifyClientCert, mutual.RootCAs
	secure := must(tls.Listen("tcp", s.localize("127.0.0.1:9091"), mutual))(t)
	go func() { _ = web.Serve(secure) }()
	t.Cleanup(func() { succeed(t, web.Close()) })
	return "", nil
}

// mapInJWT implements "map ACCOUNT FROM [TO WEIGHT]...". It replaces the mappings in the JWT that "request" pushes.
func (s *script) mapInJWT(args []string) (string, error) {
	claims := must(jwt.DecodeAccountClaims(s.accounts[args[0]]))(s.t)
	claims.Mappings = jwt.Mapping{}
	for pair := range slices.Chunk(args[2:], 2) {
		from, weight := jwt.Subject(args[1]), must(strconv.ParseUint(pair[1], 10, 8))(s.t)
		claims.Mappings[from] = append(claims.Mappings[from], jwt.WeightedMapping{Subject: jwt.Subject(pair[0]), Weight: uint8(weight)})
	}
	s.accounts[args[0]] = s.signer.signs(s.t, claims)
	return "", nil
}

// lookups implements "lookups CLIENT ACCOUNT": the client answers the resolvers' lookups of the account.
func (s *script) lookups(args []string) (string, error) {
	c, text := s.clients[args[0]], s.accounts[args[1]]
	to := s.keys.Replace("$SYS.REQ.ACCOUNT." + args[1] + "_KEY.CLAIMS.LOOKUP")
	must(c.Subscribe(to, func(m *nats.Msg) { _ = m.Respond([]byte(text)) }))(s.t) // a failure shows as a refused connection
	return "", c.FlushTimeout(patience)
}

// ack implements "ack CLIENT". It acknowledges the client's last message.
func (s *script) ack(args []string) (string, error) {
	c := s.clients[args[0]]
	return "", c.Publish(c.last.Reply, nil)
}
