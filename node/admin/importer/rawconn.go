package importer

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"weir/model/archive"
	"weir/model/header"
	"weir/model/jsapi"
)

// rawTimeout bounds the wait for one message on a rawConn.
const rawTimeout = 10 * time.Second

// rawConn is a client connection that returns headers byte for byte. nats.go turns them into a map, which loses their order and spacing.
type rawConn struct {
	socket net.Conn
	in     *bufio.Reader
	inbox  string
	// requests counts those that were sent. Each has a reply subject of its own.
	requests int
}

// dialLike connects to the server of nc, with the same login and TLS settings.
func dialLike(ctx context.Context, nc *nats.Conn) (*rawConn, error) {
	server, err := url.Parse(nc.ConnectedUrl())
	if err != nil || strings.HasPrefix(server.Scheme, "ws") {
		return nil, errors.New("that takes a nats:// or tls:// connection")
	}
	socket, err := (&net.Dialer{Timeout: rawTimeout}).DialContext(ctx, "tcp", nc.ConnectedAddr())
	if err != nil {
		return nil, err
	}

	c := &rawConn{inbox: nc.NewInbox()}
	c.use(socket)
	if err := c.handshake(nc, server); err != nil {
		return nil, errors.Join(err, socket.Close())
	}
	return c, nil
}

func (c *rawConn) use(socket net.Conn) {
	c.socket, c.in = socket, bufio.NewReaderSize(socket, 2*archive.NameBytesMax)
}

func (c *rawConn) handshake(nc *nats.Conn, server *url.URL) error {
	state, err := nc.TLSConnectionState()
	secure := err == nil
	startTLS := func() {
		config := cmp.Or(nc.Opts.TLSConfig, &tls.Config{}).Clone()
		config.ServerName = cmp.Or(config.ServerName, state.ServerName, server.Hostname())
		c.use(tls.Client(c.socket, config))
	}

	if secure && nc.Opts.TLSHandshakeFirst {
		startTLS()
	}
	line, err := c.line()
	if err != nil {
		return err
	}
	var info struct{ Nonce string }
	if err := json.Unmarshal(bytes.TrimPrefix(line, []byte("INFO")), &info); err != nil {
		return err
	}
	if secure && !nc.Opts.TLSHandshakeFirst {
		startTLS()
	}

	fields, err := connectFields(&nc.Opts, server.User, info.Nonce)
	if err != nil {
		return err
	}
	return c.send("CONNECT %s\r\nSUB %s.* 1\r\n", jsapi.AppendJSON(nil, fields), c.inbox)
}

func connectFields(o *nats.Options, inURL *url.Userinfo, nonce string) (fields map[string]any, err error) {
	fields = map[string]any{"verbose": false, "headers": true, "no_responders": true, "name": o.Name, "nkey": o.Nkey}
	switch password, hasPassword := inURL.Password(); {
	case hasPassword:
		fields["user"], fields["pass"] = inURL.Username(), password
	case inURL != nil:
		fields["auth_token"] = inURL.Username()
	default:
		fields["user"], fields["pass"], fields["auth_token"] = o.User, o.Password, o.Token
	}

	if o.UserJWT != nil {
		if fields["jwt"], err = o.UserJWT(); err != nil {
			return nil, err
		}
	}
	if o.SignatureCB != nil {
		signature, err := o.SignatureCB([]byte(nonce))
		if err != nil {
			return nil, err
		}
		fields["sig"] = base64.RawURLEncoding.EncodeToString(signature)
	}
	return fields, nil
}

func (c *rawConn) send(format string, args ...any) error {
	if err := c.socket.SetDeadline(time.Now().Add(rawTimeout)); err != nil {
		return err
	}
	_, err := fmt.Fprintf(c.socket, format, args...)
	return err
}

// request publishes a request, and returns the subject of its replies.
func (c *rawConn) request(subject string, body []byte) (reply string, err error) {
	c.requests++
	reply = fmt.Sprint(c.inbox, ".", c.requests)
	return reply, c.send("PUB %s %s %d\r\n%s\r\n", subject, reply, len(body), body)
}

func (c *rawConn) line() ([]byte, error) {
	if err := c.socket.SetDeadline(time.Now().Add(rawTimeout)); err != nil {
		return nil, err
	}
	line, err := c.in.ReadSlice('\n')
	return bytes.TrimRight(line, "\r\n"), err
}

// receive returns the next message, without sequence and time, and its reply subject. The caller owns both.
func (c *rawConn) receive() (m archive.Message, reply []byte, err error) {
	for {
		line, err := c.line()
		if err != nil {
			return m, nil, err
		}

		switch verb, args, _ := bytes.Cut(line, []byte(" ")); string(verb) {
		case "MSG":
			return c.readMessage(args, 1)
		case "HMSG":
			return c.readMessage(args, 2)
		case "-ERR":
			return m, nil, errors.New(string(args))
		case "PING":
			if err := c.send("PONG\r\n"); err != nil {
				return m, nil, err
			}
		}
	}
}

// readMessage reads the message that follows "SUBJECT SID [REPLY]" and one or two sizes.
func (c *rawConn) readMessage(args []byte, sizes int) (m archive.Message, reply []byte, err error) {
	words := bytes.FieldsFunc(bytes.Clone(args), func(r rune) bool { return r == ' ' })
	names := len(words) - sizes
	if names != 2 && names != 3 {
		return m, nil, fmt.Errorf("the server has announced the message %.100q", args)
	}
	if names == 3 {
		reply = words[2]
	}

	total, headerBytes := header.ParseSequence(words[len(words)-1]), uint64(0)
	if sizes == 2 {
		headerBytes = header.ParseSequence(words[names])
	}
	if total > archive.MessageBytesMax || headerBytes > total {
		return m, nil, fmt.Errorf("the server has announced the message %.100q", args)
	}

	body := make([]byte, int(total)+len("\r\n"))
	_, err = io.ReadFull(c.in, body)
	return archive.Message{Subject: words[0], Header: body[:headerBytes], Payload: body[headerBytes:total]}, reply, err
}
