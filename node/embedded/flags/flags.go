// Package flags reads the command line of `weir serve`. It is not offered to other programs.
package flags

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"strconv"
	"strings"

	"weir/node/config"
	"weir/node/config/spelling"
)

// Flags is a command line that has been read.
type Flags struct {
	File       string // configuration file
	Check      bool   // only check it
	TestReload string // with Check: the file that a server with this configuration would have to reload
	Version    bool
	Help       bool
	Signal     string // signal to send to another process
	Profile    string // profiling mode
	ProfileDir string
	Routes     bool                   // routes are given
	settings   []func(*config.Config) // to be applied after the file, in the order given
	// unsupported is the name of a flag that only other versions have, "" when there is none.
	unsupported string
}

// Apply overrides what the file says.
func (f *Flags) Apply(c *config.Config) {
	for _, set := range f.settings {
		set(c)
	}
}

// UsageError is an error of the command line itself.
type UsageError struct{ error }

// Parse reads a command line in the form of the standard flag package: one dash or two, "-x v" or "-x=v".
func Parse(args []string) (*Flags, error) {
	f := &Flags{}
	set := flag.NewFlagSet("weir", flag.ContinueOnError)
	set.SetOutput(io.Discard)
	set.Usage = func() {}
	f.register(set)
	if err := set.Parse(args); err != nil {
		if errors.Is(err, flag.ErrHelp) {
			f.Help = true
			return f, nil
		}
		if f.unsupported != "" {
			return nil, fmt.Errorf("flag -%s is not supported by this version of weir (weir serve --help lists what is)", f.unsupported)
		}
		return nil, UsageError{errors.New(config.WithoutSecrets(err.Error()) + suggestion(set, err))}
	}
	switch rest := set.Args(); {
	case len(rest) == 0:
	case strings.EqualFold(rest[0], "version"):
		f.Version = true
	case strings.EqualFold(rest[0], "help"):
		f.Help = true
	default:
		return nil, fmt.Errorf("unrecognized command: %q", rest[0])
	}
	return f, nil
}

// suggestion returns the words to append to an error about an unknown flag if a flag has a similar name, and otherwise "".
func suggestion(set *flag.FlagSet, err error) string {
	// Package flag has no type for this error.
	typed, unknown := strings.CutPrefix(err.Error(), "flag provided but not defined: -")
	if !unknown {
		return ""
	}

	var names []string
	set.VisitAll(func(f *flag.Flag) { names = append(names, f.Name) })
	meant := spelling.Closest(typed, names)
	if meant == "" {
		return ""
	}
	return "; did you mean --" + meant + "?"
}

// FlagSet returns the flags of the server, for those who list them.
func FlagSet() *flag.FlagSet {
	set := flag.NewFlagSet("weir", flag.ContinueOnError)
	new(Flags).register(set)
	return set
}

func (f *Flags) register(set *flag.FlagSet) {
	for name := range strings.FieldsSeq("c config") {
		set.StringVar(&f.File, name, "", "")
	}
	for name := range strings.FieldsSeq("sl signal") {
		set.StringVar(&f.Signal, name, "", "")
	}
	for name := range strings.FieldsSeq("v version") {
		set.BoolVar(&f.Version, name, false, "")
	}
	for name := range strings.FieldsSeq("h help") {
		set.BoolVar(&f.Help, name, false, "")
	}
	set.BoolVar(&f.Check, "t", false, "")
	set.StringVar(&f.TestReload, "test_reload", "", "")
	set.Func("profile", "", func(text string) error {
		f.Profile = text
		if port, err := strconv.Atoi(text); err == nil {
			f.settings = append(f.settings, func(c *config.Config) { c.Monitoring.ProfPort = port })
		}
		return nil
	})
	set.StringVar(&f.ProfileDir, "profile_dir", ".", "")
	f.registerTexts(set)
	f.registerNumbers(set)
	f.registerSwitches(set)
	f.registerCluster(set)
	f.registerTLS(set)
	set.BoolFunc("help_tls", "", func(string) error { return f.refuse("help_tls") })
}

var errUnsupported = errors.New("not supported by this version of weir")

// refuse remembers a flag that this version does not have, since package flag words the errors of values only.
func (f *Flags) refuse(name string) error {
	f.unsupported = name
	return errUnsupported
}

// texts registers a flag under several names that sets a text.
func (f *Flags) texts(set *flag.FlagSet, names string, field func(*config.Config) *string) {
	for name := range strings.FieldsSeq(names) {
		set.Func(name, "", func(text string) error {
			f.settings = append(f.settings, func(c *config.Config) { *field(c) = text })
			return nil
		})
	}
}

// secrets is like texts but rejects empty values: an unset shell variable would otherwise disable authentication.
func (f *Flags) secrets(set *flag.FlagSet, name string, field func(*config.Config) *string) {
	set.Func(name, "", func(text string) error {
		if text == "" {
			return errors.New("it is empty, which would protect nothing; leave the flag out if that is meant")
		}
		f.settings = append(f.settings, func(c *config.Config) { *field(c) = text })
		return nil
	})
}

func (f *Flags) registerTexts(set *flag.FlagSet) {
	f.texts(set, "a addr net", func(c *config.Config) *string { return &c.Host })
	f.texts(set, "n name server_name", func(c *config.Config) *string { return &c.ServerName })
	f.texts(set, "client_advertise", func(c *config.Config) *string { return &c.ClientAdvertise })
	f.texts(set, "P pid", func(c *config.Config) *string { return &c.PidFile })
	f.texts(set, "ports_file_dir", func(c *config.Config) *string { return &c.PortsFileDir })
	f.texts(set, "l log", func(c *config.Config) *string { return &c.Log.File })
	f.texts(set, "r remote_syslog", func(c *config.Config) *string { return &c.Log.RemoteSyslog })
	set.Func("log_format", "", func(text string) error {
		var log config.Log
		err := log.SetFormat(text)
		f.settings = append(f.settings, func(c *config.Config) { c.Log.JSON = log.JSON })
		return err
	})
	f.texts(set, "user", func(c *config.Config) *string { return &c.Authorization.User })
	f.secrets(set, "pass", func(c *config.Config) *string { return &c.Authorization.Password })
	f.secrets(set, "auth", func(c *config.Config) *string { return &c.Authorization.Token })
	f.texts(set, "sd store_dir", func(c *config.Config) *string { return &c.JetStream.StoreDir })
}

// numbers registers a flag under several names that sets a number; 0 changes nothing, as in the reference server.
func (f *Flags) numbers(set *flag.FlagSet, names string, take func(*config.Config, int64)) {
	for name := range strings.FieldsSeq(names) {
		set.Func(name, "", func(text string) error {
			n, err := strconv.ParseInt(text, 0, 64)
			if err != nil {
				return errors.New("parse error")
			}
			if n != 0 {
				f.settings = append(f.settings, func(c *config.Config) { take(c, n) })
			}
			return nil
		})
	}
}

func (f *Flags) registerNumbers(set *flag.FlagSet) {
	f.numbers(set, "p port", func(c *config.Config, n int64) { c.Port = int(n) })
	f.numbers(set, "m http_port", func(c *config.Config, n int64) { c.Monitoring.Port = int(n) })
	f.numbers(set, "ms https_port", func(c *config.Config, n int64) { c.Monitoring.Port, c.Monitoring.TLS = int(n), n != 0 })
	f.numbers(set, "hold_version", func(c *config.Config, n int64) { c.HoldVersion = int(n) })
	f.numbers(set, "log_size_limit", func(c *config.Config, n int64) { c.Log.SizeLimitBytes = n })
	f.numbers(set, "max_traced_msg_len", func(c *config.Config, n int64) { c.Log.MaxTracedBytes = int(n) })
}

// switches registers a flag under several names that sets truths.
func (f *Flags) switches(set *flag.FlagSet, names string, take func(*config.Config, bool)) {
	for name := range strings.FieldsSeq(names) {
		set.BoolFunc(name, "", func(text string) error {
			on, err := strconv.ParseBool(text)
			if err != nil {
				return errors.New("parse error")
			}
			f.settings = append(f.settings, func(c *config.Config) { take(c, on) })
			return nil
		})
	}
}

func (f *Flags) registerCluster(set *flag.FlagSet) {
	for name := range strings.FieldsSeq("cluster cluster_listen") {
		set.Func(name, "", func(text string) error {
			var listen config.Cluster
			if err := listen.Listen(text); err != nil {
				return err
			}
			f.settings = append(f.settings, func(c *config.Config) {
				k := &c.Cluster
				k.Host, k.Port, k.User, k.Password = listen.Host, listen.Port, listen.User, listen.Password
			})
			return nil
		})
	}
	set.Func("routes", "", func(text string) error {
		routes, err := config.ParseRoutes(text)
		f.Routes = len(routes) > 0
		f.settings = append(f.settings, func(c *config.Config) { c.Cluster.Routes = routes })
		return err
	})
	f.texts(set, "cluster_name", func(c *config.Config) *string { return &c.Cluster.Name })
	f.texts(set, "cluster_advertise", func(c *config.Config) *string { return &c.Cluster.Advertise })
	f.numbers(set, "connect_retries", func(c *config.Config, n int64) { c.Cluster.ConnectRetries = int(max(n, 0)) })
	f.switches(set, "no_advertise", func(c *config.Config, on bool) { c.Cluster.NoAdvertise = on })
}

// registerTLS registers the flags about the protection of clients. Each of them asks for it.
func (f *Flags) registerTLS(set *flag.FlagSet) {
	block := func(c *config.Config) *config.TLS {
		if c.TLS == nil {
			c.TLS = config.NewTLS()
		}
		return c.TLS
	}
	f.texts(set, "tlscert", func(c *config.Config) *string { return &block(c).CertFile })
	f.texts(set, "tlskey", func(c *config.Config) *string { return &block(c).KeyFile })
	f.texts(set, "tlscacert", func(c *config.Config) *string { return &block(c).CAFile })
	f.switches(set, "tls", func(c *config.Config, on bool) {
		if on {
			block(c)
		}
	})
	set.BoolFunc("tlsverify", "", func(text string) error {
		optional := strings.EqualFold(text, "optional")
		required, err := strconv.ParseBool(text)
		if err != nil && !optional {
			return errors.New("expected true, false or optional")
		}
		if required || optional {
			f.settings = append(f.settings, func(c *config.Config) {
				t := block(c)
				t.Verify = required || t.VerifyAndMap
				t.VerifyOptional = !t.Verify
			})
		}
		return nil
	})
}

func (f *Flags) registerSwitches(set *flag.FlagSet) {
	f.switches(set, "js jetstream", func(c *config.Config, on bool) { c.JetStream.Enabled = on })
	f.switches(set, "adopt", func(c *config.Config, on bool) { c.JetStream.Adopt = on })
	f.switches(set, "adopt_damaged", func(c *config.Config, on bool) { c.JetStream.AdoptDamaged = on })
	f.switches(set, "D debug", func(c *config.Config, on bool) { c.Log.Debug = on })
	f.switches(set, "V trace", func(c *config.Config, on bool) { c.Log.Trace = on })
	f.switches(set, "VV", func(c *config.Config, on bool) { c.Log.Trace, c.Log.TraceVerbose = on, on })
	f.switches(set, "DV", func(c *config.Config, on bool) { c.Log.Debug, c.Log.Trace = on, on })
	f.switches(set, "DVV", func(c *config.Config, on bool) { c.Log.Debug, c.Log.Trace, c.Log.TraceVerbose = on, on, on })
	f.switches(set, "s syslog", func(c *config.Config, on bool) { c.Log.Syslog = on })
	f.switches(set, "T logtime", func(c *config.Config, on bool) { c.Log.Time = on })
	f.switches(set, "logtime_utc", func(c *config.Config, on bool) { c.Log.TimeUTC = on })
}
