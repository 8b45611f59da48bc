// Package slicer keeps the names that offered packages had in their signatures.
//
// Deprecated: use weir/node/multiraft.
package slicer

import "weir/node/multiraft"

// Config sets the size and pace of the slices of long work.
type Config = multiraft.SliceConfig
