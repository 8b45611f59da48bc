package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"weir/node/admin/points"
)

// The points of an idle stream share its index without reading it, and among many streams its audit is many runs away. So if a
// collection cannot read an index that the newest point uses, another point is made at once, and no later process needs to be told.

// suspect notes streams for the next repair.
func (o *Options) suspect(streams []string) {
	o.suspects = append(o.suspects, streams...)
	slices.Sort(o.suspects)
	o.suspects = slices.Compact(o.suspects)
}

// repair makes a point with all messages of the suspects whose index in the newest point is corrupt or missing, if there are any. It
// deletes no point. After an error, the next call tries again.
func (o *Options) repair(ctx context.Context, repository *points.Repository) error {
	if len(o.suspects) == 0 {
		return nil
	}
	broken, err := o.confirmSuspects(ctx, repository)
	if err != nil {
		// A single read that fails is no evidence of damage, and the run has made its point.
		o.Out.say("the indexes of the newest point could not be checked: %v", err)
		return nil
	}
	if len(broken) == 0 {
		o.suspects = nil
		return nil
	}

	// Without a retention, a full store does not make this run delete points.
	again := *o
	again.Keep, again.Full, again.anew = 0, false, broken
	_, err = makePoint(ctx, repository, &again)
	if err != nil && !errors.Is(err, ErrIncomplete) {
		return fmt.Errorf("the damaged index was not replaced: %w", err)
	}
	o.suspects = nil
	return err
}

// confirmSuspects returns the suspects that cannot be restored from the newest point because of their index, and tells the operator.
func (o *Options) confirmSuspects(ctx context.Context, repository *points.Repository) (broken []string, _ error) {
	numbers, err := repository.Numbers(ctx)
	if err != nil || len(numbers) == 0 {
		return nil, err
	}
	newest, err := repository.Point(ctx, numbers[len(numbers)-1])
	if err != nil {
		return nil, err
	}

	for _, name := range o.suspects {
		s := newest.Stream(name)
		// A stream that the server could not send is audited by the first run that reaches it.
		if s == nil || newest.Failed(name) {
			continue
		}
		switch err := repository.CheckIndex(ctx, s); {
		case errors.Is(err, points.ErrDamaged):
			o.Out.say("%s: is sent anew for another point, because %v", name, err)
			broken = append(broken, name)
		case err != nil:
			return nil, err
		}
	}
	return broken, nil
}
