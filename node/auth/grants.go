package auth

import (
	"strings"

	"weir/model/jsapi"
	"weir/model/readrules"
	"weir/model/subject"
)

// filteredCalls are the requests whose subject ends in the filter or the key that they read, so that a publish rule can name it. The
// fifth token is the name of the stream, and filterAt is the index of the filter's first token.
var filteredCalls = [...]struct {
	pattern  string
	filterAt int
}{
	{"$JS.API.DIRECT.GET.*.>", 5},
	{"$JS.API.CONSUMER.CREATE.*.*.>", 6},
}

// grantsIn returns the filters and keys that publish rules name.
func grantsIn(publishAllow []rule) (grants []readrules.Grant) {
	for _, r := range publishAllow {
		pattern := r.pattern
		if call := jsapi.ParseCall([]byte(pattern)); call.HasDomain() {
			pattern = string(call.AppendLocal(nil))
		}

		tokens := subject.Tokenize(pattern)
		for _, form := range filteredCalls {
			// Without the word DIRECT or CONSUMER, a rule such as "$JS.API.*.*.*.ORDERS" may mean any request.
			if len(tokens) <= form.filterAt || tokens[2] == "*" || !subject.Overlaps(pattern, form.pattern) {
				continue
			}
			// In "$JS.API.CONSUMER.*.*.ORDERS.billing", the tokens are those of a pull request.
			if mayBeOtherCall := tokens[3] == "*" && tokens[4] == "*"; mayBeOtherCall {
				continue
			}
			if filter := strings.Join(tokens[form.filterAt:], "."); filter != ">" {
				grants = append(grants, readrules.Grant{Stream: tokens[4], Pattern: filter})
			}
		}
	}
	return grants
}
