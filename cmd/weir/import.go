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
		Long: "Copies streams, buckets and object stores with their consumers and pending acks, by backups, from one account of a\n" +
			"running server into one of another. Each stream arrives whole or not at all, is read back and compared message for\n" +
			"message. Anything that cannot be copied is listed, and the exit code is 1. nats-server must be 2.15 or later.\n" +
			"Stop publishers first: messages that arrive after a stream has been copied are not imported.",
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
