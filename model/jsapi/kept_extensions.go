package jsapi

import (
	"maps"
	"slices"
	"strings"
)

// Applications declare their streams and consumers whenever they start, and most know nothing of the options that an operator has added to
// the metadata. So a request keeps the keys with ExtensionPrefix that it does not name. Each option has a value that turns it off.

// KeepingExtensions returns a shallow copy with the keys of a stored configuration added that c does not name.
func (c *StreamConfig) KeepingExtensions(stored *StreamConfig) *StreamConfig {
	kept := *c
	kept.Metadata = keepKeys(c.Metadata, stored.Metadata, func(key string) bool { return strings.HasPrefix(key, ExtensionPrefix) })
	return &kept
}

// KeepingExtensions returns a shallow copy with the options of a stored configuration added that c does not name.
func (c *ConsumerConfig) KeepingExtensions(stored *ConsumerConfig) *ConsumerConfig {
	kept := *c
	kept.Metadata = keepKeys(c.Metadata, stored.Metadata, func(key string) bool {
		// An unknown key can only be from a release that ignored it, and NAKs cannot back off without a backoff. Keeping either key
		// would get the update refused, and would protect nothing.
		return consumerExtension(key) != nil && (key != MetadataNakBackOff || len(c.BackOff) > 0)
	})
	return &kept
}

// CheckKeptDeadLetter refuses an update that changes the filters and leaves out a stored dead-letter subject. The filters decide which
// messages can reach that subject, and a user's permission to publish to it is checked only for a request that names it.
func (c *ConsumerConfig) CheckKeptDeadLetter(stored *ConsumerConfig) *Error {
	_, named := c.Metadata[MetadataDeadLetter]
	sameFilters := slices.Equal(slices.Sorted(slices.Values(c.Filters())), slices.Sorted(slices.Values(stored.Filters())))
	if named || sameFilters || stored.DeadLetterSubject() == "" {
		return nil
	}
	return invalidConsumer("the consumer has dead letters, so an update of its filters must name the metadata %q; the value %q turns the option off",
		MetadataDeadLetter, "")
}

func keepKeys(requested, stored map[string]string, keeps func(key string) bool) map[string]string {
	merged := map[string]string{}
	for key, value := range stored { // order-free: fills a map
		if keeps(key) {
			merged[key] = value
		}
	}
	maps.Copy(merged, requested)
	return merged
}

// The proposer of an update adds the kept keys, because the checks of a request need the whole configuration. But another update can be
// applied first. So the command says which keys were kept, and the state machine refuses it if they are out of date. The proposer then
// checks the request again. Logs are replayed with StillKeeps, so a change to which keys are kept needs a cluster version.

// ExtensionsChanged returns the error for an update whose kept keys are out of date.
func ExtensionsChanged() *Error {
	return CodeStreamGeneralError.With("other requests have changed the weir.* keys of the metadata meanwhile; send the request again")
}

// KeptKeys returns the keys that KeepingExtensions has added to the metadata of a request, in order.
func KeptKeys(requested, merged map[string]string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(merged)), func(key string) bool {
		_, named := requested[key]
		return named
	})
}

// StillKeeps reports whether c, which has got the kept keys from an earlier configuration, would get the same from the stored one.
func (c *StreamConfig) StillKeeps(kept []string, stored *StreamConfig) bool {
	requested := *c
	requested.Metadata = withoutKeys(c.Metadata, kept)
	return maps.Equal(requested.KeepingExtensions(stored).Metadata, c.Metadata)
}

// StillKeeps reports whether c, which has got the kept keys from an earlier configuration, would get the same from the stored one.
// stored is nil if the consumer does not exist.
func (c *ConsumerConfig) StillKeeps(kept []string, stored *ConsumerConfig) bool {
	if stored == nil {
		return len(kept) == 0
	}
	requested := *c
	requested.Metadata = withoutKeys(c.Metadata, kept)
	return maps.Equal(requested.KeepingExtensions(stored).Metadata, c.Metadata)
}

func withoutKeys(metadata map[string]string, keys []string) map[string]string {
	rest := maps.Clone(metadata)
	for _, key := range keys {
		delete(rest, key)
	}
	return rest
}
