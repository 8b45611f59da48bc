package proxy

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"testing"

	"weir/cmd/internal/servertest/judge"
	"weir/cmd/internal/servertest/record"
	"weir/linearizability/history"
	"weir/transport/wire"
)

func listen(t *testing.T) net.Listener {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return l
}

// TestProxy forwards one publish to a scripted server that requires TLS and announces other servers.
func TestProxy(t *testing.T) {
	certificates := httptest.NewTLSServer(nil)
	certificates.Close()
	const ack = "MSG inbox 1 22\r\n{\"stream\":\"S\",\"seq\":7}\r\n"
	for account, wantOps := range map[string]int{"APP": 1, "OTHER": 0} {
		front, back := listen(t), listen(t)
		answers := `INFO {"remote_account":"` + account + "\"}\r\n" + ack + "-ERR 'Bye'\r\n"
		go func() {
			conn, err := back.Accept()
			if err != nil {
				return
			}
			fmt.Fprint(conn, `INFO {"server_name":"n1","tls_required":true,"connect_urls":["n2:4222"]}`+"\r\n")
			secure := tls.Server(conn, certificates.TLS)
			defer secure.Close()
			if _, err := bufio.NewReader(secure).ReadString('!'); err == nil {
				fmt.Fprint(secure, answers)
			}
		}()
		p := &Proxy{
			Servers: []*url.URL{{Host: "127.0.0.1:1"}, {Host: back.Addr().String()}}, Account: "APP", Log: record.NewLog(), Say: t.Logf,
			TLS: certificates.Client().Transport.(*http.Transport).TLSClientConfig,
		}
		ctx, stop := context.WithCancel(t.Context())
		served := make(chan error)
		go func() { served <- p.Serve(ctx, front) }()
		client, err := net.Dial("tcp", front.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprint(client, "PUB a inbox 1\r\n!\r\n")
		got, err := io.ReadAll(client)
		if want := "INFO {\"server_name\":\"n1\"}\r\n" + answers; string(got) != want {
			t.Errorf("the client got %q, %v; want %q", got, err, want)
		}
		_ = client.Close()
		stop()
		if err := <-served; err != nil || len(p.Log.Ops()) != wantOps {
			t.Errorf("account %s: %d operations were recorded, want %d; error %v", account, len(p.Log.Ops()), wantOps, err)
		}
	}
}

func TestAnswersToASharedInboxAreNotAttributed(t *testing.T) {
	d := newDecoder(record.NewLog(), 1)
	for _, subject := range []string{"a", "b"} {
		d.observe(&wire.Op{Kind: wire.KindPub, Subject: []byte(subject), Reply: []byte("inbox")})
	}
	d.observe(&wire.Op{Kind: wire.KindMsg, Subject: []byte("inbox"), Payload: []byte(`{"stream":"S","seq":1}`)})
	if ops := d.log.Ops(); len(ops) > 0 {
		t.Errorf("recorded %+v", ops[0])
	}
}

func TestARefusalOfWeirCoversOneAttempt(t *testing.T) {
	const notStored = `{"stream":"S","error":{"code":503,"err_code":10008,"description":"unavailable: the message was not stored"}}`
	for info, want := range map[string][]history.Outcome{
		`{"git_commit":"weir-0.12.0"}`: {history.Rejected, history.OK},
		`{"git_commit":"2f1c9ab"}`:     {history.OK},
		`{}`:                           {history.OK},
	} {
		d := newDecoder(record.NewLog(), 1)
		d.log.Partial = true
		(&Proxy{Say: t.Logf}).identify([]byte(info), d)
		for _, answer := range []string{notStored, `{"stream":"S","seq":1}`} {
			d.observe(&wire.Op{Kind: wire.KindPub, Subject: []byte("a"), Reply: []byte("inbox"), Payload: []byte("the same")})
			d.observe(&wire.Op{Kind: wire.KindMsg, Subject: []byte("inbox"), Payload: []byte(answer)})
		}

		var got []history.Outcome
		for _, op := range d.log.Ops() {
			got = append(got, op.Outcome)
		}
		if wrong := judge.Decide(judge.Evidence{Log: d.log}).Paragraphs(); !slices.Equal(got, want) || len(wrong) > 0 {
			t.Errorf("INFO %s: the outcomes are %v, want %v; violations: %q", info, got, want, wrong)
		}
	}
}

func FuzzDecoder(f *testing.F) {
	f.Add("$JS.API.DIRECT.GET.S.a", "", "NATS/1.0 404\r\n\r\n", "")
	f.Add("$JS.API.STREAM.INFO.S", "", "", `{"config":{},"state":null}`)
	f.Add("$JS.ACK.S.C.1.2.3.4.5", "+ACK", "", "")
	f.Add("a", "", "NATS/1.0\r\nNats-Rollup: all\r\n\r\n", `{"stream":"S","error":{"code":400}}`)
	f.Fuzz(func(_ *testing.T, subject, request, header, answer string) {
		d, inbox := newDecoder(record.NewLog(), 1), []byte("inbox")
		d.observe(&wire.Op{Kind: wire.KindPub, Subject: []byte(subject), Reply: inbox, Header: []byte(header), Payload: []byte(request)})
		for range 2 {
			d.observe(&wire.Op{Kind: wire.KindMsg, Subject: inbox, Reply: []byte(subject), Header: []byte(header), Payload: []byte(answer)})
		}
		d.log.Partial = true
		judge.Decide(judge.Evidence{Log: d.log})
	})
}
