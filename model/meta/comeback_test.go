package meta

import (
	"testing"

	"weir/model/jsapi"
	"weir/model/rules"
	"weir/spec/ident"
)

func TestOnlyTheDeletionOfARestoredStreamEndsItsShelvedNamesake(t *testing.T) {
	for _, c := range []struct {
		version           rules.Version
		name              string
		restored, deleted bool
		// recreated says that an application has displaced the lost stream, so that nobody has given up its data.
		recreated bool
	}{
		{version: rules.Latest, name: "S", restored: true, deleted: true},
		{version: rules.Latest, name: "S", restored: true, recreated: true},
		{version: rules.Latest, name: "S"},
		{version: rules.Latest, name: "OTHER", restored: true},
		{version: 10, name: "S", restored: true},
	} {
		f := newFleetAt(t, 2, c.version)
		f.store("S", 1, 11)
		f.view.Online = []ident.Server{12}
		f.register(21, "n11")
		lost := f.stream("S")
		f.must(f.apply(Shelve(lost, !c.recreated)).Err)
		marked := f.m.Clone().Server(11).Shelved[0].ForRestore
		if want := !c.recreated && c.version.Has(rules.DeletionEndsShelved); marked != want {
			t.Errorf("%+v: a checkpoint says that the stream was shelved for a restore: %t", c, marked)
		}

		config := clustered(t, jsapi.StreamConfig{Name: c.name, Replicas: 1})
		if c.restored {
			group := f.apply(f.view.Create("A", config.ForRestore("token"), clusterLimits())).Group
			f.must(f.apply(EndRestore(group, true)).Err)
		} else {
			f.must(f.apply(f.view.Create("A", config, clusterLimits())).Err)
		}
		f.must(f.apply(Delete(f.stream(c.name))).Err)
		if got := f.m.Deleted(lost.Group, 11); got != c.deleted {
			t.Errorf("%+v: the lost stream counts as deleted: %t", c, got)
		}
	}
}

func TestReplacementMayUseTheRoomOfTheOldStream(t *testing.T) {
	f := newFleet(t, 1)
	server := *f.m.Server(11)
	server.StoreMax = 1000
	f.m.putServer(&server)
	sized := func(bytes int64) *jsapi.StreamConfig {
		return clustered(t, jsapi.StreamConfig{Name: "S", Replicas: 1, MaxBytes: bytes})
	}
	view := &View{Cluster: "C", Online: []ident.Server{11}}
	f.must(f.apply(view.Create("A", sized(800), clusterLimits())).Err)

	for bytes, fits := range map[int64]bool{100: true, 800: true, 1001: false} {
		if refused := f.m.CheckReplacement(f.stream("S"), sized(bytes), clusterLimits(), view); (refused == nil) != fits {
			t.Errorf("%d bytes: %v", bytes, refused)
		}
	}
}

func TestDeletedLostStreamIsNotErasedAndDoesNotReturn(t *testing.T) {
	for version, erased := range map[rules.Version]bool{15: true, rules.Latest: false} {
		f := newFleetAt(t, 2, version)
		f.store("S", 1, 11)
		f.view.Online = []ident.Server{12}
		f.register(21, "n11")
		lost := f.stream("S")
		f.must(f.apply(Delete(lost)).Err)

		f.register(11, "n11")
		if got := f.m.Clone().Deleted(lost.Group, 11); got != erased || f.m.ByGroup(lost.Group) != nil {
			t.Errorf("version %d: the server is to erase the data: %t; the catalog has %v", version, got, f.m.ByGroup(lost.Group))
		}
	}
}

// TestShelvedStreamDisplacesOnlyWhatOwesNoMessages puts the namesake on the disk that the server has used while its volume was away.
func TestShelvedStreamDisplacesOnlyWhatOwesNoMessages(t *testing.T) {
	for _, c := range []struct {
		version rules.Version
		storage jsapi.StorageType
		returns bool
	}{
		{version: rules.Latest, storage: jsapi.FileStorage},
		{version: rules.Latest, storage: jsapi.MemoryStorage, returns: true},
		{version: 15, storage: jsapi.FileStorage, returns: true},
	} {
		f := newFleetAt(t, 2, c.version)
		f.store("S", 1, 11)
		f.view.Online = []ident.Server{12}
		f.register(21, "n11")
		lost := f.stream("S")
		f.must(f.apply(Shelve(lost, true)).Err)
		f.view.Online = []ident.Server{21}
		f.must(f.apply(f.view.Create("A", clustered(t, jsapi.StreamConfig{Name: "S", Replicas: 1, Storage: c.storage}), clusterLimits())).Err)

		f.view.Online = []ident.Server{12}
		f.register(11, "n11")
		if got := f.stream("S").Group == lost.Group; got != c.returns || f.m.Deleted(lost.Group, 11) != c.returns {
			t.Errorf("%+v: the shelved stream has returned: %t", c, got)
		}
	}
}
