//go:build !linux

package host

import "time"

const hasRawSleep = false

func rawSleep(time.Duration) {}
