package exports

import (
	"bytes"
	"fmt"
	"slices"

	"weir/model/jsapi"
	"weir/model/subject"
	"weir/node/broker/subs"
	"weir/node/event"
)

// Each response renews its return path, so a single request could be answered for ever, long after its import has gone. But a reload also
// replaces imports that stay, and an operator may widen, narrow or rename one. So each open request is judged by itself: it is withdrawn if
// the importer could no longer send it to the same account.
//
// A withdrawn pull request must get nothing more, because it would get messages that are published after the withdrawal. Its return path
// is muted, and shows no interest, so the leader drops the request before it delivers to it. A leader on another server learns of that as of
// any change of interest: by a subscription, which has subs.MutedSuffix, and which a broken route or a new leader cannot lose.
//
// The path is not closed, because a leader that runs nats-server ignores that subscription. It would serve a closed path to nobody even
// after the import has been restored.

// muted reports whether the path passes nothing at present.
func (r *response) muted() bool { return r.withdrawn && r.pulls }

// upstream returns the path to which this one forwards, if its request has passed an earlier import of this server, or nil.
func (r *response) upstream() *response {
	if next := r.service.owner.pending[string(r.reply)]; next != nil && next.from == r.to {
		return next
	}
	return nil
}

// notePull marks the path of a request that goes to a subject, and those upstream of it, if that makes the request a pull request.
func (r *response) notePull(to []byte) {
	if jsapi.ParseCall(to).Kind != jsapi.CallPull && !(r.pullsByAck && bytes.HasPrefix(to, ackPrefix)) {
		return
	}
	for ; r != nil && !r.pulls; r = r.upstream() {
		r.pulls = true
	}
}

// leadsToMuted reports whether the path or one upstream of it is muted.
func (r *response) leadsToMuted() bool {
	for hops := 0; r != nil && hops < CrossingsMax; hops++ {
		if r.muted() {
			return true
		}
		r = r.upstream()
	}
	return false
}

// announceMuted tells the other servers whether the path passes nothing.
func (r *response) announceMuted(muted bool) {
	switch announced := r.mutedSub; {
	case muted && announced == nil:
		in := &inbox{owner: r.service.owner, routes: r.from}
		r.mutedSub = &subs.Sub{Receiver: in, Pattern: r.subject + subs.MutedSuffix, NoImports: true, Through: in}
		r.from.Subscribe(r.mutedSub)
	case !muted && announced != nil:
		r.mutedSub = nil
		r.from.Unsubscribe(announced)
	}
}

// EndWithdrawn judges the open requests of accounts whose imports have been replaced. importers has their names. A withdrawn pull request
// is muted at once. Any other withdrawn request can be answered until its response threshold has passed, which no response renews.
func (s *Services) EndWithdrawn(importers map[*subs.Table]string) {
	anyChanged := false
	for _, v := range s.expiring {
		importer, replaced := importers[v.importer]
		if !replaced {
			continue
		}
		count, changed := v.endWithdrawn()
		anyChanged = anyChanged || changed
		if count > 0 {
			s.step.Log(event.Info, fmt.Sprintf("Account %.256q has lost its import of %.256q from account %.256q (open requests: %d). "+
				"Pull requests get no more messages, and other requests end at the response threshold. "+
				"If that is not intended, restore the export and the import",
				importer, v.names.There(), v.Account, count))
		}
	}
	if !anyChanged {
		return
	}

	// In a chain of imports the leader sees only the last path, whose own import may have stayed.
	for _, v := range s.expiring {
		for element := v.open.Front(); element != nil; element = element.Next() {
			r := element.Value.(*response)
			r.announceMuted(r.pulls && r.leadsToMuted())
		}
	}
}

// endWithdrawn judges the open requests of a former import, and returns how many have just been withdrawn. changed says that any has been
// withdrawn or permitted again.
func (v *service) endWithdrawn() (count int, changed bool) {
	var permitted []string
	for _, current := range v.owner.imports[v.importer] {
		if current.Routes == v.Routes && subject.Overlaps(current.names.There(), v.names.There()) {
			permitted = append(permitted, current.names.There())
		}
	}

	var asked []byte
	for element := v.open.Front(); element != nil; element = element.Next() {
		r := element.Value.(*response)
		asked = v.names.AppendThere(asked[:0], r.asked)
		withdrawn := !slices.ContainsFunc(permitted, func(pattern string) bool { return subject.Matches(asked, pattern) })
		lostPull := r.pullsByAck && !v.mayPullByAck(asked, r.reply)
		withdrawn = withdrawn || lostPull
		if withdrawn && !r.withdrawn {
			count++
		}
		changed = changed || withdrawn != r.withdrawn
		r.withdrawn = withdrawn
		r.pulls = r.pulls || lostPull || jsapi.ParseCall(asked).Kind == jsapi.CallPull
	}
	return count, changed
}
