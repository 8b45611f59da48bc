package api

import "testing"

func TestEveryEndpointDecidesAboutCheckedUsers(t *testing.T) {
	for _, e := range table {
		if e.checked == "" {
			t.Errorf("%s does not say what it does for a checked user: set checked, and add the request to the scenario checked-reads", e.words)
		}
	}
}
