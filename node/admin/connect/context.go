package connect

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// Resolve returns the settings with their context filled in.
func (s Settings) Resolve() (Settings, error) {
	if s.Context == "" {
		return s, nil
	}

	saved, err := readContext(s.Context)
	if err != nil {
		return s, fmt.Errorf("context %q: %w", s.Context, err)
	}
	s.Context, s.hasContext = "", true
	return s.Or(saved), nil
}

// Or returns the settings with what they leave open taken from defaults. A login is taken whole, so that two users are never mixed.
func (s Settings) Or(defaults Settings) Settings {
	if s.Login == (Login{Password: s.Password}) {
		defaults.Password = cmp.Or(s.Password, defaults.Password)
		s.Login = defaults.Login
	} else {
		defaults.Server = WithoutUsers(defaults.Server) // the client would prefer those
	}

	s.hasContext = s.hasContext || defaults.hasContext
	s.Server = cmp.Or(s.Server, defaults.Server)
	s.CA = cmp.Or(s.CA, defaults.CA)
	s.Cert = cmp.Or(s.Cert, defaults.Cert)
	s.Key = cmp.Or(s.Key, defaults.Key)
	s.TLSFirst = s.TLSFirst || defaults.TLSFirst
	s.Domain = cmp.Or(s.Domain, defaults.Domain)
	s.APIPrefix = cmp.Or(s.APIPrefix, defaults.APIPrefix)
	s.InboxPrefix = cmp.Or(s.InboxPrefix, defaults.InboxPrefix)
	return s
}

// WithoutUsers removes users, passwords and tokens from a list of URLs.
func WithoutUsers(urls string) string { return userInURL.ReplaceAllString(urls, "") }

var userInURL = regexp.MustCompile(`[^/,]*@`)

func readContext(name string) (Settings, error) {
	file := name
	_, missing := os.Stat(name)
	isFile := strings.HasSuffix(name, ".json") || missing == nil && strings.EqualFold(filepath.Ext(name), ".json")
	if !isFile {
		file = filepath.Join(cmp.Or(os.Getenv("XDG_CONFIG_HOME"), expandPath("~/.config")), "nats", "context", name+".json")
	}
	document, err := readText(file)
	if err != nil {
		return Settings{}, fmt.Errorf("%w; `nats context ls` lists the contexts", err)
	}

	var saved struct {
		Settings
		NSC   string `json:"nsc"`
		Proxy string `json:"socks_proxy"`
		Store string `json:"windows_cert_store"`
	}
	if err := json.Unmarshal(document, &saved); err != nil {
		return Settings{}, fmt.Errorf("%s: %w", file, err)
	}
	if saved.NSC != "" || saved.Proxy != "" || saved.Store != "" {
		return Settings{}, fmt.Errorf("%s: nsc, socks_proxy and windows_cert_store are not supported; name the server and the files with flags", file)
	}

	for _, path := range []*string{&saved.Creds, &saved.NKey, &saved.CA, &saved.Cert, &saved.Key} {
		*path = expandPath(*path)
	}
	return saved.Settings, nil
}

// expandPath replaces variables of the environment, and a leading tilde.
func expandPath(path string) string {
	path = os.ExpandEnv(strings.TrimPrefix(path, "file://"))
	if home, err := os.UserHomeDir(); err == nil && strings.HasPrefix(path, "~") {
		return filepath.Join(home, path[1:])
	}
	return path
}
