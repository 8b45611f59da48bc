package main

import (
	"cmp"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/nats-io/nats.go"
	"github.com/spf13/pflag"

	"weir/disk/textfile"
	"weir/node/admin/connect"
	"weir/node/admin/importer"
	"weir/node/admin/terminal"
)

// importAccount has the flags of weir import that can differ between accounts.
type importAccount struct {
	// name is empty unless the account is from a file.
	name           string
	from, to, both connect.Settings
	streams        []string
	replicas       int
}

func (a *importAccount) addFlags(f *pflag.FlagSet) {
	f.StringVar(&a.from.Server, "from", "", "`URL` of the server to copy from, which may hold a user and its password")
	f.StringVar(&a.to.Server, "to", "", "`URL` of the server to copy into (default "+nats.DefaultURL+")")
	f.StringSliceVar(&a.streams, "stream", nil, "copy this stream only; may be repeated")
	f.IntVar(&a.replicas, "replicas", 0, "replicas of the copies (default: same as the source)")
	a.both.AddPrefixedFlags(f, "")
	addSideFlags(f, &a.from, "from-")
	addSideFlags(f, &a.to, "to-")
}

// addSideFlags adds the connection flags for one side. The help lists two of them, and explains the others once.
func addSideFlags(f *pflag.FlagSet, s *connect.Settings, prefix string) {
	s.AddPrefixedFlags(f, prefix)
	f.VisitAll(func(flag *pflag.Flag) {
		if name, ok := strings.CutPrefix(flag.Name, prefix); ok {
			flag.Hidden = name != "context" && name != "creds"
		}
	})
}

// resolve completes each side from its context, then from the flags for both sides, and then from defaults.
func (a *importAccount) resolve(defaults *importAccount) error {
	both, err := a.both.Resolve()
	if err != nil {
		return err
	}

	for side, fallback := range map[*connect.Settings]connect.Settings{&a.from: defaults.from, &a.to: defaults.to} {
		own, err := side.Resolve()
		if err != nil {
			return err
		}
		*side = own.Or(both).Or(fallback)
	}

	a.replicas = cmp.Or(a.replicas, defaults.replicas)
	if a.streams == nil {
		a.streams = defaults.streams
	}
	return nil
}

// accounts returns those of --accounts, or else the one of the command line.
func (o *importFlags) accounts() (all []*importAccount, err error) {
	if err := o.resolve(&importAccount{}); err != nil || o.accountsFile == "" {
		return []*importAccount{&o.importAccount}, err
	}

	text, err := os.ReadFile(o.accountsFile)
	if err != nil {
		return nil, fmt.Errorf("--accounts: %w", err)
	}
	for i, line := range strings.Split(string(textfile.Decode(text)), "\n") {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		a, err := parseImportAccount(line)
		if err == nil {
			err = a.resolve(&o.importAccount)
		}
		if err != nil {
			return nil, fmt.Errorf("%s:%d: %w", o.accountsFile, i+1, err)
		}
		all = append(all, a)
	}

	if len(all) == 0 {
		return nil, fmt.Errorf("--accounts: %s names no account", o.accountsFile)
	}
	return all, nil
}

// parseImportAccount parses a name and flags. A word in double quotes may have blanks.
func parseImportAccount(line string) (*importAccount, error) {
	reader := csv.NewReader(strings.NewReader(strings.ReplaceAll(line, "\t", " ")))
	reader.Comma, reader.TrimLeadingSpace = ' ', true
	words, err := reader.Read()
	if err != nil {
		return nil, errors.New("double quotes must surround a whole word")
	}

	a := &importAccount{}
	f := pflag.NewFlagSet("", pflag.ContinueOnError)
	f.SetOutput(io.Discard)
	a.addFlags(f)
	if err := f.Parse(words); err != nil {
		return nil, err
	}
	if f.NArg() != 1 {
		return nil, errors.New("a line has the name of an account and flags, such as: SHOP --creds shop.creds")
	}
	a.name = f.Arg(0)
	return a, nil
}

// connect opens the connections, which the caller closes.
func (a *importAccount) connect(withSource bool) (_ *importer.Options, err error) {
	what := strings.TrimSpace("import " + a.name)
	from := &connect.Conn{}
	if withSource {
		if a.from.Server == "" {
			return nil, errors.New("--from is missing: say which server to copy, such as nats://old:4222, or name its --from-context")
		}
		if from, err = a.from.Connect("weir import", nats.MaxReconnects(-1)); err != nil {
			return nil, fmt.Errorf("%s from: %w", what, err)
		}
	}

	// NATS_CONTEXT may well name the source, so it must not choose the target.
	to, err := a.to.Or(connect.Settings{Server: nats.DefaultURL}).Connect("weir import", nats.MaxReconnects(-1))
	if err != nil {
		from.Close()
		return nil, fmt.Errorf("%s into: %w", what, err)
	}
	return &importer.Options{
		From: from.Conn, FromAPI: from.Prefix, To: to.Conn, ToAPI: to.Prefix,
		Account: a.name, Streams: a.streams, Replicas: a.replicas, Out: terminal.Stdout,
	}, nil
}
