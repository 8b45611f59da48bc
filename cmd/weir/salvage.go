package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"weir/cmd/internal/datadir"
	"weir/cmd/internal/salvage"
	"weir/node/admin/points"
	"weir/node/admin/terminal"
)

type salvageFlags struct {
	to      backupLocation
	account string
	streams []string
	ranges  int
	// unencrypted allows a backup without a key of a directory that is encrypted.
	unencrypted bool
}

func salvageCommand() *cobra.Command {
	var f salvageFlags
	c := &cobra.Command{
		Use:   "salvage DIR --to BACKUP",
		Short: "Save what is intact in a corrupt data directory as a backup",
		Long: "Reads the store directory of a stopped server, or data that a server has quarantined, and writes all intact streams, consumers and\n" +
			"messages as a backup for `weir restore`. It lists the lost sequences, and changes nothing in DIR. If several accounts have streams,\n" +
			"each account gets a backup in BACKUP/ACCOUNT. If anything is or may be missing, the backup is written and the exit code is 1.\n" +
			"The key of an encrypted directory is read from the environment variable " + datadir.KeyVariable + ".\n" +
			"Its backup needs either --key or --unencrypted. See `weir help corruption`.",
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			if f.to.location == "" {
				return errors.New("--to is missing: name an empty directory for the backup")
			}
			dir, err := datadir.Open(args[0])
			if err != nil {
				return err
			}
			return errors.Join(f.run(c.Context(), dir), dir.Close())
		},
	}

	f.to.addFlags(c.Flags(), "to")
	c.Flags().StringVar(&f.account, "account", "", "salvage only the account of this `NAME`")
	c.Flags().StringArrayVar(&f.streams, "stream", nil, "salvage only the stream of this `NAME`; can be repeated")
	c.Flags().IntVar(&f.ranges, "ranges", 20, "print at most this many ranges in each list of sequences")
	c.Flags().BoolVar(&f.unencrypted, "unencrypted", false, "write the backup of an encrypted directory in the clear")
	c.MarkFlagsMutuallyExclusive("key", "unencrypted")
	return c
}

func (f *salvageFlags) selects(account, stream string) bool {
	inAccount := f.account == "" || f.account == account
	return inAccount && (len(f.streams) == 0 || slices.Contains(f.streams, stream))
}

func (f *salvageFlags) run(ctx context.Context, dir *datadir.Dir) error {
	fmt.Fprintf(terminal.Stdout, "reading %s\n", dir.Path)
	d, err := salvage.Open(*dir, keyFromEnvironment())
	if err != nil {
		return err
	}
	if d.Encrypted && f.to.keyFile == "" && !f.unencrypted {
		return fmt.Errorf("%s is encrypted, and anybody could read its backup: pass --key with a file from `weir backup keygen`, "+
			"or --unencrypted", dir.Path)
	}
	for _, note := range d.Notes {
		fmt.Fprintln(terminal.Stdout, "note:", note)
	}
	if d.Encrypted && f.to.keyFile == "" {
		fmt.Fprintln(terminal.Stdout, "note: the backup is NOT ENCRYPTED")
	}
	found, err := d.Streams()
	if err != nil {
		return err
	}
	incomplete := f.reportAbsent(d, found)
	byAccount, err := f.choose(found)
	if err != nil {
		return err
	}

	for _, account := range slices.Sorted(maps.Keys(byAccount)) {
		to := f.to
		if len(byAccount) > 1 {
			// An account may be named ".." or have a slash in its name.
			to.location = strings.TrimRight(to.location, "/") + "/" + strings.ReplaceAll(url.PathEscape(account), ".", "%2E")
		}
		repository, err := to.open(ctx, points.Create)
		if err != nil {
			return err
		}
		damaged, err := d.Write(ctx, repository, byAccount[account], salvage.Output{Writer: terminal.Stdout, Ranges: f.ranges})
		if err != nil {
			return err
		}
		incomplete += damaged
		fmt.Fprintf(terminal.Stdout, "the backup of account %q is in %s; pass that to `weir restore --from`\n", account, repository)
	}

	const advice = "the backup has everything else, but read the report above before you delete %s"
	switch {
	case incomplete > 0:
		return fmt.Errorf("not every stream was saved completely (%d damaged or lost); "+advice, incomplete, dir.Path)
	case d.MayHideStreams && len(f.streams) == 0:
		return fmt.Errorf("whole streams may be missing; "+advice, dir.Path)
	}
	return nil
}

// reportAbsent names the selected streams that the directory does not hold, and returns how many of them it should hold.
func (f *salvageFlags) reportAbsent(d *salvage.Directory, found []*salvage.Found) (lost int) {
	for _, s := range d.Absent(found) {
		if !f.selects(s.Account, s.Name) {
			continue
		}
		why := "it was in memory or on other servers"
		if d.ShouldHold(s) {
			why = "the directory has none of its files"
			lost++
		}
		fmt.Fprintf(terminal.Stdout, "stream %q of account %q: NOT SAVED; %s\n", s.Name, s.Account, why)
	}
	return lost
}

// choose returns the selected streams by account.
func (f *salvageFlags) choose(found []*salvage.Found) (map[string][]*salvage.Found, error) {
	byAccount := map[string][]*salvage.Found{}
	unknown := slices.Clone(f.streams)
	for _, s := range found {
		if f.selects(s.Account, s.Config.Name) {
			byAccount[s.Account] = append(byAccount[s.Account], s)
			unknown = slices.DeleteFunc(unknown, func(name string) bool { return name == s.Config.Name })
		}
	}
	if len(unknown) > 0 {
		return nil, fmt.Errorf("the directory has no stream %q; leave out --stream to salvage all", unknown[0])
	}
	if len(byAccount) == 0 {
		return nil, fmt.Errorf("nothing to salvage: the directory has %d streams, and none is selected", len(found))
	}
	return byAccount, nil
}
