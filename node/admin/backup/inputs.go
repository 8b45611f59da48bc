package backup

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"weir/model/fields"
	"weir/model/jsapi"
	"weir/model/stream"
	"weir/node/admin/importer"
	"weir/node/admin/points"
)

// Weir-Once knows an input by its sequence and timestamp. A message that a restore brings back has both again, but one that a source, a
// schedule or a worker produces again is a new input. So an output that stays as it is can get a second result for the same event.
//
// A restore only warns. Taking the outputs back too would destroy what other writers have stored in them, so that is the operator's choice.

// warnOfNewInputs is called for a stream that has been restored under its own name.
func (r *Restore) warnOfNewInputs(s *stored) {
	if len(s.config.Sources) > 0 || s.config.AllowMsgSchedules {
		r.Out.say("%s: what its sources or schedules produce again is a NEW INPUT for Weir-Once, so workers can process it twice", s.Name)
	}
}

// nameOutputs names the streams that the restore of the point p has left alone, and that remember inputs of a restored one.
func (r *Restore) nameOutputs(ctx context.Context, p *points.Point) {
	if len(r.restored) == 0 {
		return
	}
	newest := p
	for _, number := range slices.Backward(r.laterThan(ctx, p)) {
		if later := r.otherPoint(ctx, number); later != nil {
			newest = later
			break
		}
	}
	r.nameUndoneResults(ctx, p, newest)
	outputs := r.outputsByInput(ctx, newest)

	// An output that goes back is filled again, and so has the same effect on its own outputs.
	var chain []string
	for _, input := range r.restored {
		for _, output := range outputs[input] {
			r.Out.say("%s: is left as it is, but REMEMBERS INPUTS of %s for Weir-Once, as point %d shows. It gets a second result for each "+
				"message that is produced in %[2]s again", output, input, newest.Number)
		}
		if len(outputs[input]) > 0 {
			chain = append(chain, input)
		}
	}
	for i := 0; i < len(chain); i++ {
		for _, output := range outputs[chain[i]] {
			if !slices.Contains(chain, output) {
				chain = append(chain, output)
			}
		}
	}
	if len(chain) > 0 {
		r.sayHowToTakeBack(p, chain)
	}
}

// nameUndoneResults names the restored streams that take inputs from a stream that the restore has left alone. The consumers of that stream
// have acknowledged the inputs since the point p, so nothing would produce the results again. No point shows whether there were any after
// the newest one, so the warning does not depend on that.
func (r *Restore) nameUndoneResults(ctx context.Context, p, newest *points.Point) {
	for _, output := range r.restored {
		saved := cmp.Or(newest.Stream(output), p.Stream(output))
		if saved == nil {
			continue
		}
		head, err := r.Repository.Head(ctx, saved)
		if err != nil {
			r.Out.say("%s: cannot tell whether it lacks results of workers: %v", output, err)
			continue
		}
		for _, input := range inputStreams(head.State.Once) {
			if !slices.Contains(r.restored, input) && !slices.Contains(r.restoredBefore, input) && r.mayExist(ctx, input) {
				r.Out.say("%s: LACKS THE RESULTS that workers have written since point %d. To get them again, reset their consumers of %s to "+
					"sequence 1 with `nats consumer reset`", output, p.Number, input)
			}
		}
	}
}

// mayExist reports false if the server says that it has no stream of a name.
func (r *Restore) mayExist(ctx context.Context, name string) bool {
	permitted, stop := r.Server.UntilDenied(ctx)
	defer stop()
	_, err := streamInfo(permitted, r.Server, name)
	return !importer.Refused(err, jsapi.CodeStreamNotFound)
}

// outputsByInput lists, by the names of their inputs, the streams of a point that the restore has not found or left in the selected state.
func (r *Restore) outputsByInput(ctx context.Context, p *points.Point) map[string][]string {
	settled := map[string]bool{}
	for _, name := range slices.Concat(r.restored, r.restoredBefore) {
		settled[name] = true
	}

	others := slices.DeleteFunc(slices.Clone(p.Streams), func(saved points.Stream) bool { return settled[saved.Name] })

	inputs := make([][]string, len(others))
	var done atomic.Uint64
	var group errgroup.Group
	group.SetLimit(headsAtOnce)
	for i := 0; i < len(others) && ctx.Err() == nil; i++ {
		group.Go(func() error {
			if head, err := r.Repository.Head(ctx, &others[i]); err == nil {
				inputs[i] = inputStreams(head.State.Once)
			} else if ctx.Err() == nil {
				r.Out.say("%s: cannot tell whether it remembers inputs of a restored stream: %v", others[i].Name, err)
			}
			r.Out.progressIn("streams", "looking for results of workers", done.Add(1), uint64(len(others)))
			return nil
		})
	}
	_ = group.Wait() // each reports its own error
	r.Out.clear()

	outputs := map[string][]string{}
	for i, names := range inputs {
		for _, input := range names {
			outputs[input] = append(outputs[input], others[i].Name)
		}
	}
	return outputs
}

// headsAtOnce is how many heads outputsByInput reads at a time. An account may have thousands, and each takes a round trip to the store.
const headsAtOnce = 16

// inputStreams returns the streams of the same account that the records of archive.State.Once name.
func inputStreams(records []byte) (names []string) {
	for in := fields.NewReader(records); in.Len() > 0 && !in.Failed(); {
		if record, ok := stream.ReadOnceRecord(in.Bytes()); ok && record.Account == "" {
			names = append(names, record.Stream)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// sayHowToTakeBack prints the commands that put some streams into their state of the point p.
func (r *Restore) sayHowToTakeBack(p *points.Point, names []string) {
	r.Out.say("To take these streams back together, stop their workers and run the commands below, to which you may have to add your login.")
	r.Out.say("That DESTROYS all that anybody has stored in these streams since point %d, so make a backup first.", p.Number)
	if r.ToolLacksLogin {
		r.Out.say("Add the login of NATS_CONTEXT to each nats command. Without it, the command can delete a stream of another account.")
	}

	restore := slices.Concat([]string{"weir", "restore"}, r.Flags, []string{"--point", fmt.Sprint(p.Number)})
	var younger []string
	for _, name := range names {
		r.Out.say("    %s", shellLine(slices.Concat([]string{"nats"}, r.ToolFlags, r.ServerFlags, []string{"stream", "rm", "--force", "--", name})))
		if p.Stream(name) == nil {
			younger = append(younger, name)
		} else {
			restore = append(restore, "--stream", name)
		}
	}
	r.Out.say("    %s", shellLine(slices.Concat(restore, r.ServerFlags)))
	if len(r.Settings) > 0 {
		r.Out.say("The last command lacks your --set, which would change all of these streams.")
	}
	if r.Skip != nil {
		r.Out.say("The last command lacks your --skip, with which it would use the sequences of the deleted messages again.")
	}
	for _, name := range younger {
		r.Out.say("%s: is not in point %d, so create it again after these commands", name, p.Number)
	}
}

var plainWord = regexp.MustCompile(`^[\w@%+=:,./-]+$`)

// shellLine joins words so that a POSIX shell takes each as it is. Clients choose the names of streams, and an operator pastes the line.
func shellLine(words []string) string {
	quoted := slices.Clone(words)
	for i, word := range quoted {
		if !plainWord.MatchString(word) {
			quoted[i] = "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
		}
	}
	return strings.Join(quoted, " ")
}
