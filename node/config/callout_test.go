package config_test

import (
	"strings"
	"testing"

	"weir/node/config"
)

func TestCalloutBesideLeafUsersIsPointedOut(t *testing.T) {
	for name, leafNodes := range map[string]config.LeafNodes{
		"none": {Account: "A"}, "one": {User: "u"}, "key": {Nkey: "U"}, "list": {Users: []config.LeafUser{{Name: "u"}}},
	} {
		c := config.Config{LeafNodes: leafNodes, Authorization: config.Authorization{Callout: &config.Callout{}}}
		notices := c.Notices()
		told := len(notices) == 1 && strings.Contains(notices[0].Text, "auth_callout is not asked")
		if told != (name != "none") {
			t.Errorf("%s: %v", name, notices)
		}
	}
}
