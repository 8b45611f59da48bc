//go:build !go1.27 || !goexperiment.jsonv2

package jsapi

import "encoding/json"

// marshal returns the JSON that Go 1.26 writes for v. Digests cover these bytes, so they may not change with the version of Go.
func marshal(v any) ([]byte, error) { return json.Marshal(v) }
