package readrules

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"weir/model/consumer"
	"weir/model/subject"
)

// Subscriber has the subscribe rules of a user without check_reads. They bind the user in the streams whose subjects they mention; see
// Scope. The allow list of a client also binds by subject; see listing. A Subscriber is immutable.
type Subscriber struct {
	// Each entry is either named or generic; see isGeneric.
	namedAllow, genericAllow patterns
	namedDeny, genericDeny   patterns
	// merged is set only in rules that were read from a summary, as coarse is; see summary.
	merged patterns
	coarse bool
	grants []Grant

	// allowsAll is set if only the denied patterns restrict the user.
	allowsAll bool
	// deniesData is set if a denied pattern concerns the messages of applications, and namesData if an entry of any kind does.
	deniesData, namesData bool

	// listing is nil unless these are the rules of a client, and its allow list binds in some space.
	listing *listing
	// limitsInboxes is set in the rules of LimitInboxes, whose argument is capturable.
	limitsInboxes bool
	capturable    []string

	// summary and whole are the values of the header fields. whole is "" if the summary says everything.
	summary, whole string
}

// Grant is a filter or a key that a publish rule names for reading one stream, as "$JS.API.DIRECT.GET.KV_cfg.$KV.cfg.shared.>" does. It
// adds to the allowed entries for that stream, but mentions no stream and lifts no denied entry. Stream may be "*".
type Grant struct{ Stream, Pattern string }

func (g Grant) isFor(stream string) bool { return g.Stream == stream || g.Stream == "*" }

// NewSubscriber returns the rules for valid patterns, or nil if they restrict no stream. An empty allow permits all that is not denied.
func NewSubscriber(allow, deny []string, grants []Grant) *Subscriber {
	if len(allow) == 0 || slices.Contains(allow, ">") {
		if len(deny) == 0 {
			return nil
		}
		allow, grants = []string{">"}, nil
	}
	return compile(summary{allow: allow, deny: deny}, grants).encodedAt(0)
}

// AtScale returns the same rules, which outgrow their summary as early as the thresholds of a simulation demand. s may be nil.
func (s *Subscriber) AtScale(scale consumer.Scale) *Subscriber {
	if s == nil || scale == 0 {
		return s
	}
	return s.encodedAt(scale)
}

func compile(entries summary, grants []Grant) *Subscriber {
	s := &Subscriber{merged: newPatterns(entries.merged), coarse: entries.coarse, grants: grants, allowsAll: slices.Contains(entries.allow, ">")}

	split := func(entries []string) (named, generic patterns) {
		// In a summary, an entry that looks generic may stand for entries that name a bucket.
		isNamed := func(entry string) bool { return s.coarse || !isGeneric(entry) }
		others := slices.DeleteFunc(slices.Clone(entries), isNamed)
		return newPatterns(slices.DeleteFunc(slices.Clone(entries), func(entry string) bool { return !isNamed(entry) })), newPatterns(others)
	}
	s.namedAllow, s.genericAllow = split(entries.allow)
	s.namedDeny, s.genericDeny = split(entries.deny)

	s.deniesData = slices.ContainsFunc(entries.deny, isData)
	s.namesData = s.deniesData || !s.allowsAll && (slices.ContainsFunc(entries.allow, isData) || slices.ContainsFunc(entries.merged, isData))
	return s
}

// isGeneric reports whether an entry, such as "*.*.rpc.>", begins with two wildcards. It then matches keys of every bucket, although its
// author has probably thought of none. An entry that matches all keys, such as "*.>", is not generic, because it is meant for everything.
func isGeneric(entry string) bool {
	return strings.HasPrefix(entry, "*.*.") && entry != "*.*.>"
}

// isKey reports whether a subject or a pattern belongs to a key-value bucket or an object store.
func isKey[T subject.Text](pattern T) bool {
	return hasPrefix(pattern, "$KV.") || hasPrefix(pattern, "$O.")
}

func hasPrefix[T subject.Text](s T, prefix string) bool {
	return len(s) >= len(prefix) && string(s[:len(prefix)]) == prefix
}

// isData reports whether a pattern concerns the messages of applications, rather than inboxes or the subjects of servers.
func isData(pattern string) bool {
	if strings.HasPrefix(pattern, "$") {
		return isKey(pattern)
	}
	return !strings.HasPrefix(pattern, "_INBOX")
}

// encodedAt returns a copy with the values of the header fields.
func (s *Subscriber) encodedAt(scale consumer.Scale) *Subscriber {
	exact := summary{allow: slices.Collect(s.allow().all()), deny: slices.Collect(s.deny().all())}
	if s.listing != nil {
		exact.note = note(clientNote, s.listing.inboxes)
	}
	short := exact.shortened(scale)

	encoded := *s
	encoded.summary, encoded.whole = strings.Join(short.entries(), " "), ""
	if short.coarse || len(s.grants) > 0 {
		entries := exact.entries()
		for _, grant := range s.grants {
			entries = append(entries, "&"+grant.Stream+"."+grant.Pattern)
		}
		encoded.whole = wholeMark + strings.Join(entries, " ")
	}
	return &encoded
}

var errNoSubscriber = errors.New("the rules are not a list of valid patterns")

// ParseSubscriber reads one of the SubscriberValues of a header.
func ParseSubscriber(value string) (*Subscriber, error) {
	var entries summary
	var grants []Grant
	notes := map[string][]string{}
	list, isWhole := strings.CutPrefix(value, wholeMark)
	for entry := range strings.SplitSeq(list, " ") {
		switch {
		case entry == "~":
			entries.coarse = true
		case len(entry) < 2 || !subject.Valid(entry[1:]):
			return nil, errNoSubscriber
		case isNote(entry):
			kind, patterns, valid := parseNote(entry)
			if !valid {
				return nil, errNoSubscriber
			}
			notes[kind] = patterns
		case entry[0] == '+':
			entries.allow = append(entries.allow, entry[1:])
		case entry[0] == '?':
			entries.merged = append(entries.merged, entry[1:])
		case entry[0] == '-':
			entries.deny = append(entries.deny, entry[1:])
		case entry[0] == '&' && strings.Contains(entry, "."):
			stream, pattern, _ := strings.Cut(entry[1:], ".")
			grants = append(grants, Grant{stream, pattern})
		default:
			return nil, errNoSubscriber
		}
	}

	s := compile(entries, grants)
	if inboxes, isClient := notes[clientNote]; isClient {
		s.listing = s.newListing(inboxes)
	}
	s.capturable, s.limitsInboxes = notes[inboxesNote]
	s.summary = value
	if isWhole {
		s.summary, s.whole = closedSummary, value
	}
	return s, nil
}

func (s *Subscriber) allow() patterns { return union(s.namedAllow, s.genericAllow) }
func (s *Subscriber) deny() patterns  { return union(s.namedDeny, s.genericDeny) }

// String returns the entries as a header field has them.
func (s *Subscriber) String() string { return cmp.Or(s.whole, s.summary) }

// Len returns the number of entries.
func (s *Subscriber) Len() int {
	return s.namedAllow.len() + s.genericAllow.len() + s.namedDeny.len() + s.genericDeny.len() + s.merged.len()
}

// DeniesData reports whether a denied pattern concerns the messages of applications, rather than inboxes or the subjects of servers.
// s may be nil.
func (s *Subscriber) DeniesData() bool { return s != nil && s.deniesData }

// ListsAllowed reports whether an allow list restricts the streams that it mentions. s may be nil.
func (s *Subscriber) ListsAllowed() bool { return s != nil && !s.allowsAll }
