package verdict

import (
	"weir/linearizability/check"
	"weir/linearizability/history"
)

// storedRefusals reports publishes that the servers have stored although they refused them. The search finds those only if a later answer
// shows the message.
func storedRefusals(records []history.Record, rules *check.Rules) (found []Finding) {
	for i := range records {
		r := &records[i]
		if r.Outcome != history.Rejected || rules.StoredAt[r.ID] == 0 {
			continue
		}
		detail := sprintf("%s: publish #%d on %s was refused with code %d, and is stored at %d", rules.Name, r.ID, r.Subject, r.Code, rules.StoredAt[r.ID])
		found = append(found, Finding{Class: string(check.Invented), At: r.Return, Detail: detail})
	}
	return found
}
