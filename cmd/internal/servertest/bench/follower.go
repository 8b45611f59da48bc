//go:build unix

package bench

import (
	"errors"
	"fmt"
)

// followerGets are KV gets of a client whose server is a follower of the bucket in every round.
type followerGets struct {
	besideWriter bool // a client of the leader puts meanwhile
}

func (f followerGets) drive(t *trial) (s sample, err error) {
	if _, err := t.filledBucket(); err != nil {
		return nil, err
	}
	js, err := t.jetStream()
	if err != nil {
		return nil, err
	}
	leader, err := t.leader(js, "KV_"+bucket)
	if err != nil {
		return nil, err
	}
	t.first = leader + 1
	kv, err := t.openBucket()
	if err != nil {
		return nil, err
	}

	get := func() error {
		_, err := kv.Get(t.ctx, "key.1")
		return err
	}
	if f.besideWriter {
		t.first = leader
		s, err = t.besideWriter("$KV."+bucket+".key.0", get)
	} else {
		s, err = t.repeat(get)
	}

	later, lookupErr := t.leader(js, "KV_"+bucket)
	if lookupErr == nil && later != leader {
		return nil, fmt.Errorf("the leader moved from %s to %s during the measurement; run it again", t.nodes[leader].Name, t.nodes[later].Name)
	}
	return s, errors.Join(err, lookupErr)
}
