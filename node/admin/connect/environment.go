package connect

import (
	"cmp"
	"fmt"
	"net"
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/nats-io/nats.go"

	"weir/node/admin/terminal"
)

// OrEnvironment returns the settings with the server in NATS_URL, as the nats tool has it, unless they name a server or a context.
func (s Settings) OrEnvironment() Settings {
	if s.Server == "" && s.Context == "" {
		s.Server, s.serverFromVariable = os.Getenv("NATS_URL"), true
	}
	return s
}

// Complete returns resolved settings, with what they leave open taken from the variables of the nats tool. hint belongs at the end of an
// error about connecting.
//
// NATS_CONTEXT is the default for Context, unless the settings or NATS_URL name a server that the context does not. As in the nats tool,
// the other variables override that context. If a flag names the server, that context gives no JetStream domain or API prefix, because they
// would lead to the streams of other servers.
func (s Settings) Complete() (_ Settings, hint string, err error) {
	byFlag := s.Server != "" && !s.serverFromVariable
	s.serverFromVariable = false
	if s, err = s.Resolve(); err != nil {
		return s, "", err
	}
	name := os.Getenv("NATS_CONTEXT")
	if name == "" || s.hasContext {
		s, hint = s.withVariables()
		return s, hint, nil
	}

	// Even beside --server this is an error: the context may have the login and the domain for that server.
	saved, err := readContext(name)
	if err != nil {
		return s, "", fmt.Errorf("context %q of the variable NATS_CONTEXT: %w", name, err)
	}
	if named := cmp.Or(s.Server, os.Getenv("NATS_URL")); !includes(cmp.Or(saved.Server, nats.DefaultURL), named) {
		s, hint = s.withVariables()
		return s, hint + fmt.Sprintf("; NATS_CONTEXT is for other servers, so pass --context %s to use it here", name), nil
	}

	if byFlag {
		if s.Domain == "" && saved.Domain+saved.APIPrefix != "" {
			fmt.Fprintln(terminal.Stderr, "weir: unlike the nats tool, this command uses the streams of the named server, and not the "+
				"JetStream domain or API prefix in NATS_CONTEXT; to use those, name the context with a flag")
		}
		saved.Domain, saved.APIPrefix = "", ""
	}

	given := s.Server
	s.Server = cmp.Or(given, WithoutUsers(saved.Server))
	s, hint = s.withVariables()
	switch {
	case strings.Contains(given, "@"):
		saved.Login = Login{}
	case s.Login == (Login{}) && strings.Contains(saved.Server, "@"):
		s.Server = among(saved.Server, s.Server) // the login is in the context's URLs
	}
	return s.Or(saved), hint, nil
}

// ToolFlags returns the further flags with which the nats tool reaches the same streams as these settings. That tool uses all of
// NATS_CONTEXT even beside another server, so it has to ignore a context that Complete ignores, or whose domain Complete drops.
// lacksLogin reports that Complete may take a login from the context which the tool then does not get.
func (s Settings) ToolFlags() (flags []string, lacksLogin bool) {
	name := os.Getenv("NATS_CONTEXT")
	if name == "" || s.Context != "" {
		return nil, false
	}

	saved, err := readContext(name) // Complete reports the error
	switch named := cmp.Or(s.Server, os.Getenv("NATS_URL")); {
	case err != nil || !includes(cmp.Or(saved.Server, nats.DefaultURL), named):
		return []string{"--no-context"}, false
	case s.Server == "":
		return nil, false
	case saved.Domain+saved.APIPrefix != "":
		return []string{"--no-context"}, true
	}
	return nil, strings.Contains(saved.Server, "@") // --server replaces the URLs that have the login
}

// withVariables returns the settings with the login and the certificates that they leave open taken from the variables.
//
// The variables belong to the servers in NATS_URL, if that is set, and are never sent to another server. A warning then says that they
// are left out, because a server with a no_auth_user would silently put the command into another account.
func (s Settings) withVariables() (_ Settings, hint string) {
	completed := s
	// The client prefers a user in the URL to any other.
	if !strings.Contains(s.Server, "@") {
		completed.Login = s.Login.orEnvironment()
	}
	completed.CA = cmp.Or(s.CA, os.Getenv("NATS_CA"))
	completed.Cert = cmp.Or(s.Cert, os.Getenv("NATS_CERT"))
	// Other programs use NATS_KEY for other things, and a key is of no use without its certificate.
	if completed.Cert != "" {
		completed.Key = cmp.Or(s.Key, os.Getenv("NATS_KEY"))
	}

	switch owners := os.Getenv("NATS_URL"); {
	case completed == s:
		return s, ""
	case owners == "" || includes(owners, cmp.Or(s.Server, nats.DefaultURL)):
		return completed, "; the login or the certificates are from the NATS_ variables of the environment"
	case s.Login == (Login{}) && !strings.Contains(s.Server, "@"):
		fmt.Fprintln(terminal.Stderr, "weir: the login and the certificates in the environment are not used, because NATS_URL names another server")
	}
	return s, ""
}

// orEnvironment completes a login from the environment. It never combines the name of one user with the password of another.
func (l Login) orEnvironment() Login {
	found := Login{
		User: os.Getenv("NATS_USER"), Password: os.Getenv("NATS_PASSWORD"), Token: os.Getenv("NATS_TOKEN"),
		Creds: os.Getenv("NATS_CREDS"), NKey: os.Getenv("NATS_NKEY"), JWT: os.Getenv("NATS_JWT"), Seed: os.Getenv("NATS_SEED"),
	}

	if l != (Login{Password: l.Password}) {
		if l.User != "" && (found.User == "" || found.User == l.User) {
			l.Password = cmp.Or(l.Password, found.Password)
		}
		return l
	}

	found.Password = cmp.Or(l.Password, found.Password)
	if found.User != "" && found.Password == "" {
		// The nats tool takes a user without a password for a token.
		found.User, found.Token = "", cmp.Or(found.Token, found.User)
	}
	return found
}

// includes reports whether a list of URLs names every server of another list.
func includes(list, others string) bool {
	known := addresses(list)
	return !slices.ContainsFunc(addresses(others), func(address string) bool { return address == "" || !slices.Contains(known, address) })
}

// among returns those URLs of a list whose servers another list names.
func among(list, named string) string {
	isOther := func(url string) bool { return !includes(named, url) }
	return strings.Join(slices.DeleteFunc(strings.Fields(strings.ReplaceAll(list, ",", " ")), isOther), ",")
}

// addresses returns HOST:PORT for each URL of a list, so that two spellings of one server are equal. A malformed URL yields "".
func addresses(urls string) (all []string) {
	for text := range strings.SplitSeq(urls, ",") {
		if text = strings.TrimSpace(text); text == "" {
			continue
		}
		if !strings.Contains(text, "://") {
			text = "nats://" + text
		}
		u, err := url.Parse(text)
		if err != nil {
			all = append(all, "")
			continue
		}

		host := strings.ToLower(u.Hostname())
		if host == "localhost" {
			host = "127.0.0.1"
		}
		defaultPort := cmp.Or(map[string]string{"ws": "80", "wss": "443"}[u.Scheme], "4222")
		all = append(all, net.JoinHostPort(host, cmp.Or(u.Port(), defaultPort)))
	}
	return all
}
