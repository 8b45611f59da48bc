package wire

import (
	"cmp"
	"fmt"
	"slices"
)

// CompressionMode is the S2 compression mode of a leaf connection, as INFO and monitoring spell it.
type CompressionMode string

// The compression modes. Each side of a connection chooses the level of what it writes.
const (
	// CompressionUnsupported is the outcome with a server that names no mode.
	CompressionUnsupported CompressionMode = "not supported"
	CompressionOff         CompressionMode = "off"
	// CompressionAccept compresses only if the other server asks for it.
	CompressionAccept CompressionMode = "accept"
	// CompressionAuto chooses one of the four levels below from the round-trip time.
	CompressionAuto CompressionMode = "s2_auto"
	// CompressionStored uses S2 framing without compressing, so that the level can be raised later.
	CompressionStored CompressionMode = "s2_uncompressed"
	CompressionFast   CompressionMode = "s2_fast"
	CompressionBetter CompressionMode = "s2_better"
	CompressionBest   CompressionMode = "s2_best"
)

// compressionLevels is ordered by effort.
var compressionLevels = [...]CompressionMode{CompressionStored, CompressionFast, CompressionBetter, CompressionBest}

// ThresholdsMax bounds Compression.ThresholdsNanos.
const ThresholdsMax = len(compressionLevels)

var defaultThresholdsNanos = []int64{10e6, 50e6, 100e6}

// String implements fmt.Stringer.
func (m CompressionMode) String() string { return string(m) }

// IsLevel reports whether m is one of the four levels at which an S2 stream is written.
func (m CompressionMode) IsLevel() bool { return slices.Contains(compressionLevels[:], m) }

// Compression is the configured compression of one side of a leaf connection. The zero value is CompressionAuto with default thresholds.
type Compression struct {
	Mode CompressionMode
	// ThresholdsNanos holds, for each level in order, the largest round-trip time at which CompressionAuto uses it; 0 skips the level.
	ThresholdsNanos []int64
}

// Offer returns the mode to announce in INFO.
func (c Compression) Offer() CompressionMode { return cmp.Or(c.Mode, CompressionAuto) }

// Equal reports whether two settings mean the same.
func (c Compression) Equal(o Compression) bool {
	return c.Offer() == o.Offer() && slices.Equal(c.ThresholdsNanos, o.ThresholdsNanos)
}

// Negotiate returns the outcome of the other server's offer: a level, CompressionOff or CompressionUnsupported.
func (c Compression) Negotiate(theirs CompressionMode, roundTripNanos int64) (CompressionMode, error) {
	own := c.Offer()
	switch {
	case theirs == "" || theirs == CompressionUnsupported:
		return CompressionUnsupported, nil
	case own == CompressionOff || theirs == CompressionOff || own == CompressionAccept && theirs == CompressionAccept:
		return CompressionOff, nil
	case !theirs.IsLevel() && theirs != CompressionAuto && theirs != CompressionAccept:
		return "", fmt.Errorf("unsupported compression mode %.32q", theirs)
	case own == CompressionAuto:
		return c.LevelFor(roundTripNanos), nil
	case own != CompressionAccept:
		return own, nil
	case theirs == CompressionAuto:
		return CompressionFast, nil
	}
	return theirs, nil
}

// LevelFor returns the level that CompressionAuto uses at a round-trip time.
func (c Compression) LevelFor(roundTripNanos int64) CompressionMode {
	thresholds := c.ThresholdsNanos
	if len(thresholds) == 0 {
		thresholds = defaultThresholdsNanos
	}
	for i, limit := range thresholds {
		if limit > 0 && roundTripNanos <= limit {
			return compressionLevels[i]
		}
	}
	if len(thresholds) < len(defaultThresholdsNanos) {
		return compressionLevels[len(thresholds)-1] // a short list rules out the higher levels
	}
	return CompressionBest
}
