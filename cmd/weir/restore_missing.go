package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"weir/node/admin/backup"
	"weir/node/admin/importer"
	"weir/node/admin/terminal"
)

const restoreMissingHelp = `--missing undoes a purge. It gives a stream that exists the messages that the restore point has, and that both the next restore point
and the stream lack. They return with their sequences and timestamps. The command lists them and asks first. It adds two restore points to
the backup, and the stream refuses publishers while it is rewritten. After an interruption, run the same command again.`

// missingFlags are the flags of `weir restore --missing`.
type missingFlags struct{ enabled, yes bool }

// addFlags must follow the declaration of the flags that do not go with --missing.
func (f *missingFlags) addFlags(c *cobra.Command) {
	c.Flags().BoolVar(&f.enabled, "missing", false, "undo a purge: give streams that exist the missing messages of the restore point back")
	c.Flags().BoolVar(&f.yes, "yes", false, "with --missing, do not ask")
	for _, other := range []string{"as", "replicas", "set", "skip", "replace-lost", "partial"} {
		c.MarkFlagsMutuallyExclusive("missing", other)
	}
}

// check refuses a selection that would be a guess.
func (f *missingFlags) check(s *backup.Selection) error {
	switch {
	case !f.enabled:
	case len(s.Streams) == 0:
		return errors.New("--missing needs --stream, because it would also bring back what other streams have removed on purpose")
	case s.Number == 0 && s.At.IsZero():
		return errors.New("--missing needs --point or --at; `weir backup list --stream NAME` shows the last restore point before the purge")
	}
	return nil
}

func (f *missingFlags) run(ctx context.Context, s *backup.Selection, server importer.Client) error {
	m := backup.Missing{Selection: *s, Server: server, Confirm: func() error { return f.confirm(ctx) }}
	return m.Run(ctx)
}

// confirm asks the user, unless --yes has answered. Ctrl-C only cancels ctx, so it must not wait for the terminal alone.
func (f *missingFlags) confirm(ctx context.Context) error {
	if f.yes {
		return nil
	}
	fmt.Fprint(terminal.Stderr, "Type yes to go on: ")
	defer fmt.Fprintln(terminal.Stderr)
	answers := make(chan string, 1)
	go func() {
		answer, _ := bufio.NewReader(os.Stdin).ReadString('\n') // without an answer, nothing is changed
		answers <- answer
	}()

	select {
	case answer := <-answers:
		if strings.EqualFold(strings.TrimSpace(answer), "yes") {
			return nil
		}
	case <-ctx.Done():
	}
	return errors.New("no stream was changed, because the answer was not yes; --yes goes on without asking")
}
