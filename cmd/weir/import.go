package main

import (
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/nats-io/nats.go"
	"github.com/spf13/cobra"

	"weir/cmd/internal/migrate"
)

// importCommand copies the streams of a running server into this one.
func importCommand() *cobra.Command {
	o := migrate.Options{Out: os.Stdout}
	from, to, fromCreds, toCreds := "", "", "", ""
	c := &cobra.Command{
		Use:   "import --from URL",
		Short: "Copy the streams of a running server, Weir or nats-server, into another one",
		Long: "Copies streams, buckets and object stores with their consumers, pending acks and positions in sources from one account\n" +
			"of a running server into one of another. Each stream arrives whole or not at all. Its messages and consumers are then\n" +
			"compared on both servers. If anything is not copied, differs or will be delivered twice, it is listed and the exit code is 1.\n" +
			"It is safe to run again: streams that are there already are only compared. nats-server must be 2.15 or later.\n" +
			"Stop publishers and consumers first: what happens to a stream after it has been copied is not imported.",
		Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			ctx, stop := signal.NotifyContext(rootContext, os.Interrupt, syscall.SIGTERM)
			defer stop()
			var err error
			if o.From, err = connectFor("import from", from, fromCreds); err != nil {
				return err
			}
			defer o.From.Close()
			if o.To, err = connectFor("import into", to, toCreds); err != nil {
				return err
			}
			defer o.To.Close()
			return migrate.Run(ctx, &o)
		},
	}
	flags := c.Flags()
	flags.StringVar(&from, "from", "", "URL of the server to copy from, with user and password where it needs them")
	flags.StringVar(&to, "to", "nats://127.0.0.1:4222", "URL of the server to copy into")
	flags.StringVar(&fromCreds, "from-creds", "", "file with the credentials for the server to copy from")
	flags.StringVar(&toCreds, "to-creds", "", "file with the credentials for the server to copy into")
	flags.StringSliceVar(&o.Streams, "stream", nil, "copy this stream only; may be repeated")
	flags.IntVar(&o.Replicas, "replicas", 0, "replicas of the copies (default: same as the source)")
	if err := c.MarkFlagRequired("from"); err != nil {
		panic(err)
	}
	return c
}

func connectFor(what, url, creds string) (*nats.Conn, error) {
	options := []nats.Option{nats.Name("weir import")}
	if creds != "" {
		options = append(options, nats.UserCredentials(creds))
	}
	nc, err := nats.Connect(url, options...)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", what, err)
	}
	return nc, nil
}
