package quota

import (
	"testing"

	"pgregory.net/rapid"

	"weir/model/jsapi"
	_ "weir/spec/testseed"
)

// TestSumsAreThoseOfTheStreams changes streams of several accounts at random and compares the sums with a recount.
func TestSumsAreThoseOfTheStreams(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var b Book
		var accounts [3]Sum
		var uses [8]Use
		for range rapid.IntRange(1, 50).Draw(t, "changes") {
			i := rapid.IntRange(0, len(uses)-1).Draw(t, "stream")
			b.Change(&accounts[i%len(accounts)], &uses[i], Use{
				Storage:  jsapi.StorageType(rapid.IntRange(0, 1).Draw(t, "storage")),
				Bytes:    rapid.Uint64Range(0, 1000).Draw(t, "bytes"),
				Replicas: rapid.Uint64Range(0, 5).Draw(t, "replicas"),
				Here:     rapid.Bool().Draw(t, "here"),
			})
		}
		var server Sum
		var recount [3]Sum
		for i, u := range uses {
			recount[i%len(accounts)][u.Storage] += u.Bytes * u.Replicas
			if u.Here {
				server[u.Storage] += u.Bytes
			}
		}
		if server != b.Server || recount != accounts {
			t.Fatalf("sums %v and %v, recounted %v and %v", b.Server, accounts, server, recount)
		}
	})
}

func TestMessagesAreRefusedAtTheLimits(t *testing.T) {
	limits := jsapi.Limits{ServerMaxStore: 1000, ServerMaxMemory: 100, Account: jsapi.Unlimited()}
	limits.Account.MaxStore = 600
	file, memory := Use{Replicas: 3}, Use{Storage: jsapi.MemoryStorage, Replicas: 1}
	for _, c := range []struct {
		server, account, size uint64
		of                    Use
		want                  jsapi.Code
	}{
		{0, 0, 200, file, 0},
		{0, 0, 201, file, jsapi.CodeAccountResourcesExceeded},
		{0, 300, 100, file, 0},
		{0, 301, 100, file, jsapi.CodeAccountResourcesExceeded},
		{1000, 0, 1, file, 0},
		{1001, 600, 1, file, jsapi.CodeInsufficientResources},
		{100, 1 << 40, 1 << 20, memory, 0},
		{101, 0, 1, memory, jsapi.CodeInsufficientResources},
	} {
		var b Book
		var account Sum
		b.Server[c.of.Storage], account[c.of.Storage] = c.server, c.account
		refused := b.Check(&account, &c.of, c.size, &limits)
		if c.want == 0 && refused != nil || c.want != 0 && !c.want.Is(refused) {
			t.Errorf("%+v: %v", c, refused)
		}
	}
}
