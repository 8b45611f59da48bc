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
