package immutable

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
)

func TestEveryVersionKeepsItsContent(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	versions, models := []Map[int]{{}}, []map[string]int{{}}
	for i := range 1000 {
		key, model := strconv.Itoa(random.IntN(200)), maps.Clone(models[i])
		if random.IntN(3) == 0 {
			versions = append(versions, versions[i].Without(key))
			delete(model, key)
		} else {
			versions = append(versions, versions[i].With(key, i))
			model[key] = i
		}
		models = append(models, model)
	}

	for i, m := range versions {
		prefix := strconv.Itoa(i % 25)
		if !maps.Equal(maps.Collect(m.All()), models[i]) || m.Len() != len(models[i]) || m.Get(prefix) != models[i][prefix] {
			t.Fatalf("version %d differs from %v", i, models[i])
		}
		var got []string
		for key := range m.Prefixed(prefix) {
			got = append(got, key)
		}
		want := slices.DeleteFunc(slices.Sorted(maps.Keys(models[i])), func(key string) bool { return !strings.HasPrefix(key, prefix) })
		if !slices.Equal(got, want) {
			t.Fatalf("version %d has %v under %s, want %v", i, got, prefix, want)
		}
	}
}
