package exports

import (
	"fmt"
	"slices"

	"weir/model/subject"
	"weir/node/broker/subs"
	"weir/node/event"
)

// Each response renews its return path, so a single request could be answered for ever, long after its import has gone. But a reload also
// replaces imports that stay, and an operator may widen, narrow or rename one. So each open request is judged by itself: it is withdrawn if
// the importer could no longer send it to the same account.
//
// A withdrawn pull request must get nothing more, because it would get messages that are published after the withdrawal. Its return path
// is muted, and not closed: a leader on another server may never learn of the withdrawal, and would serve a closed path to nobody even
// after the import has been restored. A muted path shows no interest, so a leader that can see this drops the request.

// muted reports whether the path passes nothing at present.
func (r *response) muted() bool { return r.withdrawn && r.pulls }

// EndWithdrawn judges the open requests of accounts whose imports have been replaced. importers has their names. A withdrawn pull request
// is muted at once. Any other withdrawn request can be answered until its response threshold has passed, which no response renews.
func (s *Services) EndWithdrawn(importers map[*subs.Table]string) {
	for _, v := range s.expiring {
		importer, replaced := importers[v.importer]
		if !replaced {
			continue
		}
		if count := v.endWithdrawn(); count > 0 {
			s.step.Log(event.Info, fmt.Sprintf("Account %.256q has lost its import of %.256q from account %.256q (open requests: %d). "+
				"Pull requests get no more messages, and other requests end at the response threshold. "+
				"If that is not intended, restore the export and the import",
				importer, v.names.There(), v.Account, count))
		}
	}
}

// endWithdrawn judges the open requests of a former import, and returns how many have just been withdrawn.
func (v *service) endWithdrawn() (count int) {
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
		r.withdrawn = withdrawn
		r.pulls = r.pulls || lostPull || isPull(asked)
	}
	return count
}

// isPull reports whether a subject is that of a pull request, in any domain.
func isPull(to []byte) bool {
	return subject.Matches(to, "$JS.API.CONSUMER.MSG.NEXT.>") || subject.Matches(to, "$JS.*.API.CONSUMER.MSG.NEXT.>")
}
