package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/spf13/cobra"

	"weir/node/admin/connect"
	"weir/node/admin/importer"
	"weir/node/admin/terminal"
)

// importFlags are the flags of weir import.
type importFlags struct {
	importAccount
	accountsFile               string
	system                     connect.Settings
	follow, switchNow, discard bool
	idle                       time.Duration
}

const importHelp = `Copies streams with their consumers, and MQTT sessions, from a running Weir or nats-server to another server, and then compares
both sides. The data of the source is only read. Stop the clients first, or use --follow to copy while they keep working.

Each connection flag, such as --user or --tlsca, applies to both servers. With --from- or --to- in front, as in --to-tlsca, it applies
to one of them, and with --system- to the connection of --system.

With --accounts, several accounts are copied and switched together. Each line of the file has the name of an account and its flags, which
may be the connection flags, --from, --to, --stream and --replicas. Flags on the command line are the defaults for all lines:

  SHOP     --creds shop.creds
  BILLING  --user billing --from-password "old secret" --to-password "new secret"

With a login of the source's system account, such as --system-creds FILE, the import first names the accounts that have streams and are
left out. That check needs all servers of the source.

The exit code is 0 if all messages and consumers have arrived. "weir help migrating" has the steps, and says what can differ.`

const importExamples = `  weir import --from nats://USER:PASSWORD@OLD:4222 --to nats://USER:PASSWORD@NEW:4222
  weir import --follow --from-context old --to-context new`

// importCommand copies the streams of a running server into another one.
func importCommand() *cobra.Command {
	var o importFlags
	c := &cobra.Command{
		Use:     "import --from URL",
		Short:   "Copy the streams of a running server, Weir or nats-server, into another one",
		Long:    importHelp,
		Example: importExamples,
		Args:    cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			ctx, stop := signal.NotifyContext(rootContext, os.Interrupt, syscall.SIGTERM)
			defer stop()
			return o.run(ctx)
		},
	}

	f := c.Flags()
	f.SortFlags = false
	f.BoolVar(&o.follow, "follow", false, `copy while the source serves, and finish when "switch" is typed`)
	f.BoolVar(&o.switchNow, "switch", false, "like --follow, but finish as soon as the source is idle")
	f.DurationVar(&o.idle, "idle", time.Second, "how long the source must be unused before a switch")
	f.BoolVar(&o.discard, "discard", false, "delete the unfinished copies that --follow has left at the target")
	f.StringVar(&o.accountsFile, "accounts", "", "`FILE` with a line of flags for each account")
	f.StringVar(&o.system.Server, "system", "", "`URL` of the source with a user of its system account, to name the accounts that are left out")
	addSideFlags(f, &o.system, "system-")
	o.addFlags(f)
	c.MarkFlagsMutuallyExclusive("discard", "follow")
	c.MarkFlagsMutuallyExclusive("discard", "switch")
	return c
}

func (o *importFlags) run(ctx context.Context) error {
	if o.idle <= 0 {
		return errors.New("--idle must be above 0, such as 1s")
	}
	wanted, err := o.accounts()
	if err != nil {
		return err
	}

	var accounts []*importer.Options
	for _, a := range wanted {
		options, err := a.connect(!o.discard)
		if err != nil {
			return err
		}
		defer options.From.Close()
		defer options.To.Close()
		accounts = append(accounts, options)
	}

	if !o.discard {
		return o.copy(ctx, accounts, wanted[0].from)
	}
	for _, options := range accounts {
		if err := importer.Discard(ctx, options); err != nil {
			return err
		}
	}
	return nil
}

func (o *importFlags) copy(ctx context.Context, accounts []*importer.Options, source connect.Settings) error {
	leftOut, err := o.leftOut(ctx, accounts, source)
	if err != nil {
		return err
	}
	for _, name := range leftOut {
		fmt.Fprintf(terminal.Stdout, "LEFT OUT: the account %s has streams; --accounts takes several accounts\n", name)
	}

	follows := o.follow || o.switchNow
	if follows {
		err = importer.Follow(ctx, &importer.Following{Accounts: accounts, Switch: o.awaitWord(), Idle: o.idle, Out: terminal.Stdout})
	} else {
		err = importer.Run(ctx, accounts, terminal.Stdout)
	}

	switch {
	case len(leftOut) > 0:
		return errors.Join(err, fmt.Errorf("accounts were left out: %s", strings.Join(leftOut, ", ")))
	case follows && errors.Is(err, importer.ErrIncomplete):
		return fmt.Errorf("%w. Switch the clients only if you accept what is listed; they can also go back to the source", err)
	case follows && err == nil:
		fmt.Fprintln(terminal.Stdout, "Clients may switch to the target now.")
	}
	return err
}

// leftOut returns the accounts with streams that the import does not cover, if it has a user of the system account.
func (o *importFlags) leftOut(ctx context.Context, accounts []*importer.Options, source connect.Settings) ([]string, error) {
	system, err := o.system.Resolve()
	if err != nil || system == (connect.Settings{}) {
		return nil, err
	}

	// It shares the source's address and certificates, but not its user.
	source.Login = connect.Login{}
	source.Server = connect.WithoutUsers(source.Server)
	nc, err := system.Or(source).Connect("weir import", nats.NoReconnect())
	if err != nil {
		return nil, fmt.Errorf("--system: %w", err)
	}
	defer nc.Close()
	return importer.LeftOut(ctx, nc.Conn, accounts)
}

// awaitWord returns a channel that is closed when the operator asks for the switch.
func (o *importFlags) awaitWord() <-chan struct{} {
	word := make(chan struct{})
	if o.switchNow {
		close(word)
		return word
	}

	go func() {
		for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
			if strings.TrimSpace(lines.Text()) == "switch" {
				close(word)
				return
			}
			fmt.Fprintln(terminal.Stdout, `Type "switch" to finish, or Ctrl-C to go on later.`)
		}
		fmt.Fprintln(terminal.Stdout, "There is no input. To finish, end this command and run it again with --switch.")
	}()
	return word
}
