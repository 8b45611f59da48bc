package main

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/dustin/go-humanize/english"
	"github.com/nats-io/nats.go"
	"github.com/spf13/cobra"

	"weir/cmd/internal/deadletters"
	"weir/model/subject"
	"weir/node/admin/connect"
	"weir/node/admin/terminal"
)

const deadLettersHelp = `Lists the messages that consumers have given up, and retries them. The commands connect to a running server as a NATS client
of one account. "weir help consumers" explains how to turn dead letters on.

The user must be allowed to publish to these subjects, each of which begins with $JS.API:

  STREAM.INFO.NAME, CONSUMER.LIST.NAME, STREAM.MSG.GET.NAME   for both commands, where NAME is that of the stream
  STREAM.MSG.DELETE.NAME                                      for a retry, which also needs the right to publish to the original subjects
  STREAM.LIST                                                 for a list of all streams, and for a retry that other streams may copy`

const retryHelp = `Stores the message of each selected dead letter again under its original subject, with its headers, and removes the dead letter. Select
dead letters by the sequences that "weir dead-letters list" shows, with --subject, or with --all.

The retry has a new Nats-Msg-Id, so that the duplicate window does not drop it. The header Weir-Original-Msg-Id has the original's ID.

The stream stores the retry and removes the dead letter in one write, so you can interrupt the command and run it again. The retry is
published instead if a source has moved the dead letter to another stream, if the server runs Weir 0.13.0 or older, or if
the command is connected through nats-server. In these cases, run an interrupted command again within the stream's duplicate window, or up to
256 messages can be published twice.

A dead letter is kept if its retry would push out or replace another message, or would not reach a consumer under its original subject.
The command then says why, and ends with the exit code 1.

The command asks first if a stream still has an original, because the stream would then have that message twice. A work queue never has
it. In a log of events, process the dead letters with a second consumer instead. The command also asks if other consumers would get the
messages too, and names them. It cannot know of all copies in other accounts and domains, or of the subscribers that get a published retry.`

// deadLetterFlags are the flags of the subcommands of dead-letters.
type deadLetterFlags struct {
	server           connect.Settings
	timeout          time.Duration
	wanted           deadletters.Selection
	asJSON, all, yes bool
}

func deadLettersCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "dead-letters",
		Short: "List and retry the messages that consumers have given up",
		Long:  deadLettersHelp,
		Args:  cobra.NoArgs,
		RunE:  func(c *cobra.Command, _ []string) error { return c.Help() },
	}

	var f deadLetterFlags
	list := f.command("list [STREAM]", "List the dead letters of a stream, or of all streams", cobra.MaximumNArgs(1), f.list)
	retry := f.command("retry STREAM [SEQUENCE...]", "Store the messages of dead letters again, and remove the dead letters", cobra.MinimumNArgs(1), f.retry)
	retry.Long = retryHelp
	retry.Flags().BoolVar(&f.all, "all", false, "retry all dead letters of the stream")
	retry.Flags().BoolVar(&f.yes, "yes", false, "do not ask if an original is still stored, or if other consumers would get the messages too")
	c.AddCommand(list, retry)
	return c
}

func (f *deadLetterFlags) command(use, short string, args cobra.PositionalArgs, run func(*deadletters.Client, []string) error) *cobra.Command {
	c := &cobra.Command{Use: use, Short: short, Args: args}
	c.RunE = func(c *cobra.Command, args []string) error {
		// An empty variable in a script must not select everything.
		for _, name := range []string{"subject", "dead-letter-subject"} {
			if flag := c.Flag(name); flag.Changed && !subject.Valid(flag.Value.String()) {
				return fmt.Errorf("--%s %q is not a subject; write it like jobs.a or 'jobs.>'", name, flag.Value)
			}
		}

		// A denied request gets no response. Closing ends the wait for it, and LastError has the reason.
		closeOnError := nats.ErrorHandler(func(nc *nats.Conn, _ *nats.Subscription, _ error) { nc.Close() })
		conn, err := f.server.OrEnvironment().Connect("weir dead-letters", closeOnError)
		if err != nil {
			return err
		}
		defer conn.Close()

		client, err := deadletters.NewClient(conn, f.timeout, terminal.Stderr)
		if err != nil {
			return err
		}
		return run(client, args)
	}

	flags := c.Flags()
	f.server.AddFlags(flags, "the account")
	flags.StringVar(&f.wanted.Subject, "subject", "",
		"select the dead letters whose original subject matches this `PATTERN`, or which are stored on exactly this subject")
	flags.StringVar(&f.wanted.StoredOn, "dead-letter-subject", "",
		"look for dead letters on this `SUBJECT`, if their consumer is deleted or a source has moved them")
	flags.DurationVar(&f.timeout, "timeout", 30*time.Second, "how long to wait for each response")
	flags.BoolVar(&f.asJSON, "json", false, "print JSON")
	return c
}

// find returns the selected dead letters of a stream that the user has named.
func (f *deadLetterFlags) find(c *deadletters.Client, stream string) ([]deadletters.Letter, error) {
	letters, err := c.Find(stream, f.wanted)
	if errors.Is(err, deadletters.ErrNoSubject) {
		return nil, fmt.Errorf("%s: %w; if it holds dead letters all the same, name their subject with --dead-letter-subject", stream, err)
	}
	return letters, err
}

// findEverywhere returns the selected dead letters of all streams.
func (f *deadLetterFlags) findEverywhere(c *deadletters.Client) (all []deadletters.Letter, err error) {
	streams, err := c.Streams()
	if err != nil {
		return nil, err
	}
	for _, stream := range streams {
		letters, err := c.Find(stream.Name, f.wanted)
		if err != nil && !errors.Is(err, deadletters.ErrNoSubject) {
			return nil, err
		}
		all = append(all, letters...)
	}
	return all, nil
}

func (f *deadLetterFlags) list(c *deadletters.Client, args []string) (err error) {
	var letters []deadletters.Letter
	if len(args) == 1 {
		letters, err = f.find(c, args[0])
	} else {
		letters, err = f.findEverywhere(c)
	}
	switch {
	case err != nil:
		return err
	case f.asJSON:
		return terminal.WriteJSON(terminal.Exact, append([]deadletters.Letter{}, letters...)) // an empty list is not null
	case len(letters) == 0:
		_, err := fmt.Fprintln(terminal.Stdout, "No dead letters were found. To find those of a deleted consumer, pass --dead-letter-subject.")
		return err
	}

	out := bufio.NewWriter(terminal.Exact)
	table := tabwriter.NewWriter(terminal.Writer(out), 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "STREAM\tSEQUENCE\tSUBJECT\tTIME\tCONSUMER\tATTEMPTS\tREASON")
	for _, l := range letters {
		reason := textCell(l.Reason)
		if l.TermReason != "" {
			reason += ": " + strconv.Quote(l.TermReason)
		}
		fmt.Fprintf(table, "%s\t%d\t%s\t%s\t%s\t%d\t%s\n",
			textCell(l.Stream), l.Seq, textCell(l.Subject), timeCell(l.Time), textCell(l.Consumer), l.Attempts, reason)
	}
	return errors.Join(table.Flush(), out.Flush())
}

func (f *deadLetterFlags) retry(c *deadletters.Client, args []string) error {
	stream := args[0]
	letters, err := f.selectForRetry(c, stream, args[1:])
	if err != nil {
		return err
	}

	confirm := confirmRetry
	if f.yes {
		confirm = nil
	}
	result, failure := c.Retry(stream, letters, confirm)
	if failure != nil && result.Retried == 0 {
		return failure
	}

	if err := f.printResult(stream, result); err != nil {
		return errors.Join(failure, err)
	}
	if failure != nil {
		return fmt.Errorf("%w; nothing is lost, and running the command again continues the retry", failure)
	}
	if len(result.Kept) > 0 {
		return exitCode(1)
	}
	return nil
}

func (f *deadLetterFlags) selectForRetry(c *deadletters.Client, stream string, sequences []string) ([]deadletters.Letter, error) {
	bySequence, bySubject := len(sequences) > 0, f.wanted.Subject != ""
	switch {
	case !bySequence && !bySubject && !f.all:
		return nil, errors.New("say which dead letters to retry: give their sequences, --subject or --all")
	case bySequence && (bySubject || f.all) || bySubject && f.all:
		return nil, errors.New("give only one of sequences, --subject and --all")
	case !bySequence:
		return f.find(c, stream)
	}

	var seqs []uint64
	for _, text := range sequences {
		seq, err := strconv.ParseUint(text, 10, 64)
		if err != nil || seq == 0 {
			return nil, fmt.Errorf("%q is not a sequence; give numbers that weir dead-letters list shows, or a subject with --subject", text)
		}
		seqs = append(seqs, seq)
	}
	return c.Get(stream, seqs)
}

// confirmRetry asks the user whether the side effects of the retries are wanted.
func confirmRetry(effects deadletters.SideEffects) error {
	for _, stream := range effects.Twice {
		fmt.Fprintf(terminal.Stderr, "%s still has the original of a dead letter. A retry is a new message, so the stream would have that "+
			"event twice, and whoever replays the stream would count it twice.\n", textCell(stream))
	}
	if len(effects.Readers) > 0 {
		fmt.Fprintln(terminal.Stderr, "A retry is a new message, so these readers would get the messages again too:")
	}
	for _, other := range effects.Readers {
		fmt.Fprintln(terminal.Stderr, " ", terminal.Line(other))
	}
	fmt.Fprint(terminal.Stderr, "Type yes to go on: ")
	answer, err := bufio.NewReader(os.Stdin).ReadString('\n')
	fmt.Fprintln(terminal.Stderr)

	switch {
	case strings.EqualFold(strings.TrimSpace(answer), "yes"):
		return nil
	case err != nil:
		return errors.New("nothing was changed, because there was no answer; --yes retries without asking")
	}
	return errors.New("nothing was changed")
}

func (f *deadLetterFlags) printResult(stream string, result deadletters.Result) error {
	if f.asJSON {
		return terminal.WriteJSON(terminal.Exact, result)
	}

	out := bufio.NewWriter(terminal.Exact)
	for _, kept := range result.Kept {
		fmt.Fprintf(out, "Kept dead letter %d (%s): %s.\n", kept.Seq, textCell(kept.Subject), terminal.Line(kept.Why))
	}
	fmt.Fprintf(out, "Retried %s of %s", english.Plural(result.Retried, "dead letter", ""), textCell(stream))
	if len(result.Kept) > 0 {
		fmt.Fprintf(out, ", and kept %d", len(result.Kept))
	}
	if result.Gone > 0 {
		fmt.Fprintf(out, "; something else had removed %d more", result.Gone)
	}
	fmt.Fprintln(out, ".")
	return out.Flush()
}
