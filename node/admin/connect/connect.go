// Package connect has the flags with which commands reach a server: URL, credentials, TLS, JetStream domain, and the contexts and
// variables of the nats tool. The flags have the names that they have there. Flags override a context, and both override the variables.
//
// Unlike the nats tool, it uses a context only if a flag or NATS_CONTEXT names one, and never the one that the tool has selected.
package connect

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"sync/atomic"

	"github.com/nats-io/nats.go"
	"github.com/spf13/pflag"
)

// Settings say how to reach one account. The JSON names are those in a context of the nats tool.
type Settings struct {
	// Context is the name or the file of a context, which fills in what the other fields leave open.
	Context string `json:"-"`
	// Server has URLs, separated by commas. Empty means this machine.
	Server string `json:"url"`

	Login

	CA       string `json:"ca"`
	Cert     string `json:"cert"`
	Key      string `json:"key"`
	TLSFirst bool   `json:"tls_first"`

	Domain      string `json:"jetstream_domain"`
	APIPrefix   string `json:"jetstream_api_prefix"`
	InboxPrefix string `json:"inbox_prefix"`

	// hasContext is set once Resolve has filled in a context, so that the one in NATS_CONTEXT is not mixed with it.
	hasContext bool
	// serverFromVariable says that OrEnvironment has filled in Server. Complete clears it.
	serverFromVariable bool
}

// AddFlags adds --server and all other flags. account says whose user the command needs, such as "the system account".
func (s *Settings) AddFlags(f *pflag.FlagSet, account string) {
	f.StringVarP(&s.Server, "server", "s", "", "`URL` of any server, which may hold a user of "+account+" and its password (default "+nats.DefaultURL+")")
	s.AddPrefixedFlags(f, "")
}

// AddPrefixedFlags adds all flags but the one for the URL, with a prefix such as "from-".
func (s *Settings) AddPrefixedFlags(f *pflag.FlagSet, prefix string) {
	f.StringVar(&s.Context, prefix+"context", "", "`NAME` or file of a context of the nats tool; other flags override it (default: $NATS_CONTEXT)")
	f.StringVar(&s.User, prefix+"user", "", "`NAME` of the user (default: $NATS_USER)")
	f.StringVar(&s.Password, prefix+"password", "", "`PASSWORD` of that user (default: $NATS_PASSWORD)")
	f.StringVar(&s.Token, prefix+"token", "", "authentication `TOKEN` (default: $NATS_TOKEN)")
	f.StringVar(&s.Creds, prefix+"creds", "", "`FILE` with the credentials of a user (default: $NATS_CREDS)")
	f.StringVar(&s.NKey, prefix+"nkey", "", "`FILE` with the nkey seed of a user (default: $NATS_NKEY)")
	f.StringVar(&s.CA, prefix+"tlsca", "", "`FILE` with the certificates of trusted authorities (default: $NATS_CA)")
	f.StringVar(&s.Cert, prefix+"tlscert", "", "`FILE` with the client certificate (default: $NATS_CERT)")
	f.StringVar(&s.Key, prefix+"tlskey", "", "`FILE` with the key of the client certificate (default: $NATS_KEY)")
	f.BoolVar(&s.TLSFirst, prefix+"tlsfirst", false, "begin with the TLS handshake, for servers with handshake_first")
	f.StringVar(&s.Domain, prefix+"js-domain", "", "JetStream `DOMAIN`, such as that of a leaf node")
	f.StringVar(&s.InboxPrefix, prefix+"inbox-prefix", "", "`PREFIX` of reply subjects, for a user who may not subscribe to _INBOX")
}

// Conn is a connection that knows where its JetStream API is.
type Conn struct {
	*nats.Conn
	// Prefix stands for "$JS.API" in requests, unless it is empty.
	Prefix string

	// askedSystem is set by the first SystemRequest.
	askedSystem atomic.Bool
}

// API returns the subject of a JetStream request, such as "STREAM.LIST".
func (c *Conn) API(request string) string { return cmp.Or(c.Prefix, "$JS.API") + "." + request }

// Connect connects under a client name such as "weir import". Its errors hold no secret.
func (s Settings) Connect(name string, more ...nats.Option) (*Conn, error) {
	s, hint, err := s.Complete()
	if err != nil {
		return nil, err
	}
	options, err := s.Options()
	if err != nil {
		return nil, fmt.Errorf("%w%s", err, hint)
	}

	urls := cmp.Or(s.Server, nats.DefaultURL)
	options = append(options, nats.Name(name))
	nc, err := nats.Connect(urls, append(options, more...)...)
	if err != nil {
		return nil, fmt.Errorf("%w%s", connectError(urls, err), hint)
	}

	if s.Domain != "" {
		return &Conn{Conn: nc, Prefix: "$JS." + s.Domain + ".API"}, nil
	}
	return &Conn{Conn: nc, Prefix: strings.TrimSuffix(s.APIPrefix, ".")}, nil
}

func connectError(urls string, err error) error {
	// The parser quotes what it cannot read, which may be a part of a password.
	if _, malformed := errors.AsType[*url.Error](err); malformed {
		err = errors.New("not a URL such as nats://127.0.0.1:4222; special characters in a password must be percent-encoded")
	}
	if _, host, found := strings.CutLast(urls, "@"); found {
		urls = "...@" + host
	}
	return fmt.Errorf("connect to %s: %w", urls, err)
}

// Options returns the client's options for resolved settings: all but Server and the place of the API.
func (s Settings) Options() ([]nats.Option, error) {
	options, err := s.Login.options()
	if err != nil {
		return nil, err
	}
	config, err := s.TLS()
	if err != nil {
		return nil, err
	}

	if config != nil {
		options = append(options, nats.Secure(config))
	}
	if s.TLSFirst {
		options = append(options, nats.TLSHandshakeFirst())
	}
	if s.InboxPrefix != "" {
		options = append(options, nats.CustomInboxPrefix(s.InboxPrefix))
	}
	return options, nil
}

// TLS loads the certificates of resolved settings. It returns nil if they name none.
func (s Settings) TLS() (*tls.Config, error) {
	if s.CA == "" && s.Cert == "" && s.Key == "" {
		return nil, nil
	}

	config := &tls.Config{}
	if s.CA != "" {
		pem, err := readSource(s.CA)
		if err != nil {
			return nil, fmt.Errorf("--tlsca: %w", err)
		}
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("--tlsca: %s holds no certificate", printable(s.CA))
		}
	}

	if s.Cert != "" || s.Key != "" {
		certificate, certificateErr := readSource(s.Cert)
		key, keyErr := readSource(s.Key)
		pair, err := tls.X509KeyPair(certificate, key)
		if err := cmp.Or(certificateErr, keyErr, err); err != nil {
			return nil, fmt.Errorf("--tlscert and --tlskey: %w", err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	return config, nil
}
