//go:build !linux

package volatile

import "errors"

// Launch needs Linux.
func Launch([]string) error { return errors.ErrUnsupported }
