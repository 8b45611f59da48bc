package jsapi

import (
	"maps"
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
	// An unknown key can only be from a release that ignored it. Keeping it would get every update refused.
	kept.Metadata = keepKeys(c.Metadata, stored.Metadata, func(key string) bool { return consumerExtension(key) != nil })
	return &kept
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
